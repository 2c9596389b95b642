//! Runs programs that speak the protocol of Maelstrom in the laboratory.
