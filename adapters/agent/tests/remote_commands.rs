//! Client commands work over RPC, HTTP and HTTPS with the same options.
