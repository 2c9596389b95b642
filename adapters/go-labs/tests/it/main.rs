//! Tests that run solutions of the Go labs.

mod fixture;
mod misuse;
mod services;
mod services_2024;
mod solution;
