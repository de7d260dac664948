//! What only the whole program can show: its shape, its death and its resurrection.
//!
//! One binary, so that the program is linked once. The broker under test is the real one, in a process of
//! its own. Tests that need third-party clients are in `interop/`.

mod acls;
mod answers;
mod backup;
mod broker;
mod certificates;
mod cluster;
mod cluster_disks;
mod commands;
mod committed;
mod compression;
mod config_cluster;
mod config_effects;
mod config_keys;
mod configured;
mod crowd;
mod faults;
mod file_modes;
mod formats;
mod group_crowd;
mod group_kill;
mod group_tool;
mod groups;
mod hostile;
mod http;
mod image;
mod import;
mod kill;
mod members;
mod metrics;
mod missing_segments;
mod monitoring;
mod oauth;
mod package;
mod ports;
mod process;
mod produce;
mod racks;
mod reassignment;
mod record;
mod recordings;
mod rest;
mod schema_workers;
mod schemas;
mod security;
mod serve;
mod shell;
mod slow;
mod stop;
mod tester;
mod tidy;
mod transaction_kill;
mod watch;
mod wire;
