//! Real links between members, over mutual TLS on the loopback interface.

mod authority;
mod clusters;
mod honest;
mod hostile;
mod issuers;
mod mistakes;
mod ports;
mod reload;
mod standby;
mod statements;
mod support;
