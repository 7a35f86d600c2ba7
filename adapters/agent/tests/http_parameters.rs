//! Every documented parameter and field of a route is either implemented or rejected by name.
