//! The S3 gateway of a `dev` system: on loopback, with a key for the user who runs it.

use super::children::{Environment, end, run_tool, spawn};
use super::site::Site;
use crate::base::sys;
use daos_common::{Der, Error, Result};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Child;

/// The program.
pub const PROGRAM: &str = "daos_s3";
/// Any name would do but one of Amazon's old regions, for which boto3 presigns with Signature V2.
const REGION: &str = "daos";

/// A running gateway.
pub struct Gateway {
    child: Child,
    /// What S3 clients need to use it.
    pub environment: Environment,
}

/// What a gateway is to serve.
pub struct Wanted<'a> {
    /// Label of the pool.
    pub pool: &'a str,
    /// 0 for any free one.
    pub port: u16,
    /// Of new buckets; empty for none.
    pub container_properties: &'a str,
    /// Who the first key stands for.
    pub user: &'a str,
}

impl Gateway {
    /// Starts it, and waits until it listens. A system that is kept keeps its keys.
    ///
    /// # Errors
    /// `NO_SERVICE`: it ended before; what the file system says.
    pub async fn start(program: &Path, wanted: Wanted<'_>, site: &Site, environment: &Environment) -> Result<Gateway> {
        let (config, keys, log) = (site.path("daos_s3.yml"), site.path("daos_s3.keys"), site.log("s3.log"));
        let Wanted { pool, port, container_properties, user } = wanted;
        let mut settings =
            serde_json::json!({"pool": pool, "listen": format!("127.0.0.1:{port}"), "log_requests": true});
        if !container_properties.is_empty() {
            settings["container_properties"] = container_properties.into();
        }
        site.write_yaml("daos_s3.yml", &settings)?;
        let mut ours: Environment = vec![("DAOS_S3_CONFIG".into(), config.clone().into())];
        let environment = [environment.clone(), ours.clone()].concat();
        if key_of(&keys, user).is_none() {
            run_tool(program, &["key", "add", user], &environment).await?;
        }
        let key = key_of(&keys, user).ok_or_else(|| Der::NONEXIST.err(format!("{} has no key", keys.display())))?;
        let errors = std::fs::File::options().create(true).append(true).open(&log);
        let errors = errors.map_err(|error| Error::from(error).at(log.display()))?;
        let mut command = std::process::Command::new(program);
        command.arg("-o").arg(config).arg("start").envs(environment);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(errors);
        // A Ctrl-C at the terminal is for this process, which ends the gateway before the agent.
        command.process_group(0);
        sys::die_with_parent(&mut command);
        let (mut child, mut line) = (spawn(command, program)?, String::new());
        if let Some(output) = child.stdout.take() {
            BufReader::new(output).read_line(&mut line).await?;
        }
        let url = line.trim().strip_prefix("listening on ");
        let url = url.ok_or_else(|| Der::NO_SERVICE.err(format!("{PROGRAM} ended before it listened")))?;
        let variables = [
            ("AWS_ENDPOINT_URL", url),
            ("AWS_ACCESS_KEY_ID", &key.0),
            ("AWS_SECRET_ACCESS_KEY", &key.1),
            ("AWS_REGION", REGION),
            ("AWS_DEFAULT_REGION", REGION),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ];
        ours.extend(variables.map(|(name, value)| (name.into(), value.into())));
        ours.extend(overrides(url));
        Ok(Gateway { child, environment: ours })
    }

    /// Its process, until that has ended.
    pub fn pid(&self) -> Option<u32> {
        self.child.id()
    }

    /// Waits until it ends.
    pub async fn ended(&mut self) -> String {
        self.child.wait().await.map_or_else(|error| error.to_string(), |status| status.to_string())
    }

    /// Ends it.
    pub async fn stop(mut self) {
        end(&mut self.child).await;
    }
}

/// New values for those of the caller's variables that would send requests elsewhere.
fn overrides(url: &str) -> Environment {
    let first_of = |names: &[&str]| names.iter().find_map(|name| std::env::var(name).ok().filter(|it| !it.is_empty()));
    let mut list = Environment::new();
    if first_of(&["AWS_ENDPOINT_URL_S3"]).is_some() {
        list.push(("AWS_ENDPOINT_URL_S3".into(), url.into()));
    }
    if first_of(&["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"]).is_some() {
        let names = ["no_proxy", "NO_PROXY"];
        let direct = match first_of(&names) {
            Some(all) if all == "*" => all,
            Some(others) => format!("{others},127.0.0.1"),
            None => "127.0.0.1".to_owned(),
        };
        list.extend(names.map(|name| (name.into(), direct.clone().into())));
    }
    list
}

/// The first access key of a user in a file, and its secret.
fn key_of(path: &Path, user: &str) -> Option<(String, String)> {
    let key = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [access, secret, ref name @ ..] if name.join(" ").trim_matches('"') == user && !access.starts_with('#') => {
            Some((access.into(), secret.into()))
        }
        _ => None,
    };
    std::fs::read_to_string(path).ok()?.lines().find_map(key)
}
