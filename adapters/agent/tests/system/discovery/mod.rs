//! Services that register, find each other and elect one among them, over each store there is.

mod agent;
mod etcd;
mod member;
mod memory;
mod process;
mod suite;
mod throttle;
mod zookeeper;
