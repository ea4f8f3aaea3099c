//! `dmg pool resize`.

use super::ranks_text;
use crate::context::{Context, LONG_TIMEOUT};
use crate::size::option_size;
use clap::{ArgGroup, Args};
use daos_cli::Outcome;
use daos_common::size::print_size_decimal as size;
use daos_common::{Error, Result};
use daos_proto::control::Mgmt;
use daos_proto::mgmt::PoolResizeReq;
use serde_json::json;

/// Options of `pool resize`.
#[derive(Args)]
#[command(group(ArgGroup::new("sizes").required(true).multiple(true)))]
pub struct Resize {
    /// Label or UUID of the pool
    pool: String,
    /// New bytes of all tiers on all ranks (8TB); the tiers keep their ratio
    #[arg(short = 'z', long, group = "sizes", conflicts_with_all = ["scm_size", "nvme_size"])]
    size: Option<String>,
    /// New bytes of the memory or metadata tier on each rank
    #[arg(short = 's', long, visible_alias = "meta-size", group = "sizes")]
    scm_size: Option<String>,
    /// New bytes of the data tier on each rank
    #[arg(short = 'n', long, visible_alias = "data-size", group = "sizes")]
    nvme_size: Option<String>,
}

impl Resize {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let bytes = |option: &str, text: &Option<String>| text.as_ref().map_or(Ok(0), |text| option_size(option, text));
        let request = PoolResizeReq {
            sys: context.sys(),
            id: self.pool.clone(),
            total_bytes: bytes("--size", &self.size)?,
            tier_bytes: vec![bytes("--scm-size", &self.scm_size)?, bytes("--nvme-size", &self.nvme_size)?],
            ..Default::default()
        };
        let ask = |mut client: Mgmt| {
            let request = request.clone();
            async move { client.pool_resize(request).await }
        };
        let answer = context.mgmt("resizing the pool", LONG_TIMEOUT, ask).await?;
        Error::from_status(answer.status, format!("resizing pool {}", self.pool))?;
        let mut text = format!("Pool {} is resized\n", self.pool);
        for (tier, total) in answer.tier_totals.iter().enumerate() {
            text += &format!("  Storage tier {tier} : {}\n", size(*total));
        }
        if !answer.pending_ranks.is_empty() {
            text += &format!(
                "Targets of ranks {} are down, and grow when they are back\n",
                ranks_text(&answer.pending_ranks)
            );
        }
        let json = json!({
            "id": self.pool, "tier_bytes": answer.tier_bytes, "tier_totals": answer.tier_totals, "pending_ranks": answer.pending_ranks,
        });
        Ok(Outcome::new(json, text))
    }
}
