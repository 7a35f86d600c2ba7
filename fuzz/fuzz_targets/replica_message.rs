#![no_main]
libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tidings_replica::fuzz_message(bytes));
