//! Cache of the system property `self_heal`, which limits what pools do by themselves. daos_server is asked when a rank is away.

use crate::node::state::Node;
use daos_proto::drpc::Method;
use daos_proto::mgmt::{SystemGetPropReq, SystemGetPropResp};
use futures_util::future::{Either, select};
use std::cell::Cell;
use std::pin::pin;
use std::time::{Duration, Instant};

/// The property.
const PROPERTY: &str = "self_heal";
/// How long an answer counts, and how long nobody is asked after none came.
const FRESH: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_secs(15);
/// How long pools wait for an answer; then what was known before counts.
const TIMEOUT: Duration = Duration::from_secs(1);

/// What pools may do when ranks die, if their own `self_heal` has it too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Allowed {
    /// Go on without them (`pool_exclude`).
    pub exclude: bool,
    /// Make their data anew elsewhere (`pool_rebuild`).
    pub rebuild: bool,
}

impl Allowed {
    fn parse(value: &str) -> Allowed {
        let has = |word| value.split(';').any(|other| other == word);
        Allowed { exclude: has("pool_exclude"), rebuild: has("pool_rebuild") }
    }
}

/// What is known.
pub(crate) struct SelfHeal {
    allowed: Cell<Allowed>,
    /// When to ask again.
    due: Cell<Option<Instant>>,
}

impl Default for SelfHeal {
    fn default() -> SelfHeal {
        SelfHeal { allowed: Cell::new(Allowed { exclude: true, rebuild: true }), due: Cell::new(None) }
    }
}

impl Node {
    /// What pools may do now.
    pub async fn self_heal(&self) -> Allowed {
        let known = &self.self_heal;
        if known.due.get().is_some_and(|due| self.runtime.now() < due) {
            return known.allowed.get();
        }
        known.due.set(Some(self.runtime.now() + RETRY));
        let request = SystemGetPropReq { sys: self.system.clone(), keys: vec![PROPERTY.to_string()] };
        let asked = self.server.call::<SystemGetPropResp>(&self.home, Method::GetSysProps, &request);
        match select(pin!(asked), pin!(self.runtime.sleep(TIMEOUT))).await {
            Either::Left((Ok(answer), _)) => {
                if let Some(value) = answer.properties.get(PROPERTY) {
                    self.learn_self_heal(value);
                }
            }
            Either::Left((Err(error), _)) => tracing::debug!("the system's {PROPERTY} isn't known: {error}"),
            Either::Right(_) => tracing::debug!("the system's {PROPERTY} isn't known: no answer"),
        }
        known.allowed.get()
    }

    /// Takes the value of the property.
    pub fn learn_self_heal(&self, value: &str) {
        self.self_heal.allowed.set(Allowed::parse(value));
        self.self_heal.due.set(Some(self.runtime.now() + FRESH));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: only the words about pools count.
    #[test]
    fn values() {
        assert_eq!(Allowed::parse("exclude;pool_rebuild"), Allowed { exclude: false, rebuild: true });
        assert_eq!(Allowed::parse("none"), Allowed { exclude: false, rebuild: false });
    }
}
