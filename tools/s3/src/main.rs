//! daos_s3: an S3 gateway whose buckets are the POSIX containers of a pool, and whose objects are their files.
//!
//! [`server`] takes connections, [`api`] carries out S3's operations, [`auth`] verifies signatures, and [`store`] has buckets and
//! objects; each uses only those after it, and [`base`]. Nothing is stored outside the containers. `docs/s3.md` has the guarantees and
//! the limits.
#![deny(unsafe_code)]

mod api;
mod auth;
mod base;
mod server;
mod store;

use base::config::{Config, DEFAULT_PATH};
use base::keys;
use clap::{Parser, Subcommand};
use daos_cli::Outcome;
use daos_common::Result;
use serde_json::json;
use std::path::PathBuf;
use std::process::ExitCode;

/// S3 gateway: serves the POSIX containers of a pool as buckets, and their files as objects.
#[derive(Parser)]
#[command(name = "daos_s3", disable_version_flag = true)]
struct Cli {
    /// Configuration file
    #[arg(short = 'o', long, global = true, value_name = "FILE", env = "DAOS_S3_CONFIG", default_value = DEFAULT_PATH)]
    config_path: PathBuf,
    /// Print results as JSON
    #[arg(short = 'j', long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Serve until SIGTERM or SIGINT
    Start,
    /// Manage access keys; a running gateway notices within a second
    #[command(subcommand)]
    Key(KeyCommand),
    /// Print the version
    Version,
}

#[derive(Subcommand)]
enum KeyCommand {
    /// Make a key that stands for a user, and print what to export
    Add {
        /// Login name on this machine
        user: String,
    },
    /// List the access keys with their users
    List,
    /// Revoke a key, and the URLs that were signed with it
    Remove {
        /// As `key list` shows it
        access_key: String,
    },
}

fn main() -> ExitCode {
    match daos_cli::parse::<Cli>(std::env::args_os()) {
        Ok(cli) => daos_cli::finish("daos_s3", cli.json, run(&cli)),
        Err(code) => code,
    }
}

fn run(cli: &Cli) -> Result<Outcome> {
    match &cli.command {
        Command::Start => {
            // s3s logs whole requests, and each 404 as an error.
            let filter = tracing_subscriber::EnvFilter::new("daos_s3=info,daos_proto=info");
            let log = tracing_subscriber::fmt().with_env_filter(filter).with_target(false).with_ansi(false);
            log.with_writer(std::io::stderr).init();
            server::daemon::run(Config::load(&cli.config_path)?).map(|()| Outcome::default())
        }
        Command::Key(command) => key(command, &Config::load(&cli.config_path)?),
        Command::Version => Ok(daos_cli::version("daos_s3", "daos_s3")),
    }
}

fn key(command: &KeyCommand, config: &Config) -> Result<Outcome> {
    match command {
        KeyCommand::Add { user } => {
            let (access, secret) = keys::add(&config.keys_file, user)?;
            let text = format!("export AWS_ACCESS_KEY_ID={access}\nexport AWS_SECRET_ACCESS_KEY={secret}\n");
            Ok(Outcome::new(json!({ "access_key": access, "secret_key": secret, "user": user }), text))
        }
        KeyCommand::List => {
            let keys = keys::read(&config.keys_file)?;
            let listed = keys.iter().map(|(access, grant)| json!({ "access_key": access, "user": grant.user }));
            let lines = keys.iter().map(|(access, grant)| format!("{access} {}\n", grant.user.escape_debug()));
            Ok(Outcome::new(listed.collect(), lines.collect::<String>()))
        }
        KeyCommand::Remove { access_key } => keys::remove(&config.keys_file, access_key).map(|()| Outcome::default()),
    }
}
