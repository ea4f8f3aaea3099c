//! Transactions that move money between accounts, and audits that read all of them in one transaction.
//!
//! An account holds its balance and, for each client, the number of the last transfer by it that touched the account. Nobody
//! ever has money that another lacks, so all balances add up to 0; and no acknowledged transfer may be missing, half or whole.

use super::protocol::{Kind, Setup, wrong};
use super::session::{Session, Workload};
use super::transaction::{attempt, is_conflict};
use daos_api::{FetchValue, Object, UpdateValue};
use daos_common::Result;
use daos_compat_tests::checks::ledger::{Change, Ledger, Outcome};
use daos_sys::daos_handle_t;
use rand::RngExt;
use rand::rngs::StdRng;

const ACCOUNTS: usize = 10;
/// Clients that an account has room for.
pub const CLIENTS_MAX: usize = 7;

pub struct Accounts<'a> {
    session: &'a Session,
    object: Object,
    ledger: Ledger,
    client: usize,
}

/// What an account holds; nothing but zeros before the first transfer.
#[derive(Clone, Copy, Default)]
struct Account {
    balance: i64,
    last: [u64; CLIENTS_MAX],
}

impl Account {
    fn pack(&self) -> Vec<u8> {
        let words = std::iter::once(self.balance.to_le_bytes()).chain(self.last.map(u64::to_le_bytes));
        words.flatten().collect()
    }

    fn unpack(bytes: &[u8; 8 * (1 + CLIENTS_MAX)]) -> Account {
        let word = |at: usize| {
            let mut word = [0; 8];
            word.copy_from_slice(&bytes[8 * at..8 * at + 8]);
            u64::from_le_bytes(word)
        };
        Account { balance: word(0) as i64, last: std::array::from_fn(|client| word(1 + client)) }
    }
}

impl<'a> Accounts<'a> {
    pub fn new(session: &'a Session, setup: &Setup) -> Accounts<'a> {
        let client = setup.index as usize;
        assert!(client < CLIENTS_MAX, "an account has room for {CLIENTS_MAX} clients");
        Accounts { session, object: session.object(Kind::Accounts, 0).1, ledger: setup.ledger(), client }
    }

    fn get(&self, tx: daos_handle_t, account: usize) -> Result<Account> {
        let mut bytes = [0; 8 * (1 + CLIENTS_MAX)];
        let value = FetchValue::Single { room: &mut bytes, size: 0 };
        self.object.fetch(tx, 0, &dkey(account), &mut [(b"account", value)])?;
        Ok(Account::unpack(&bytes))
    }

    fn put(&self, tx: daos_handle_t, account: usize, content: &Account) -> Result<()> {
        self.object.update(tx, 0, &dkey(account), &[(b"account", UpdateValue::Single(&content.pack()))])
    }

    fn transfer(&mut self, random: &mut StdRng) {
        let from = random.random_range(0..ACCOUNTS);
        let to = (from + random.random_range(1..ACCOUNTS)) % ACCOUNTS;
        let amount = random.random_range(1..100);
        let number = self.ledger.next_number();
        let change: Change = [from, to].map(|account| (place(account), Some(number))).to_vec();
        let id = self.ledger.begin(&change);
        let moved = self.attempt("transfer", |tx| {
            let mut both = [self.get(tx, from)?, self.get(tx, to)?];
            both[0].balance -= amount;
            both[1].balance += amount;
            for (account, content) in [from, to].into_iter().zip(&mut both) {
                content.last[self.client] = number;
                self.put(tx, account, content)?;
            }
            Ok(())
        });
        self.ledger.end(id, change, moved.map_or_else(|outcome| outcome, |()| Outcome::Done));
    }

    /// One try; that it met another transaction isn't told as a failure.
    fn attempt<T>(
        &self,
        operation: &str,
        work: impl FnOnce(daos_handle_t) -> Result<T>,
    ) -> std::result::Result<T, Outcome> {
        let tried = self.session.timed(operation, || {
            let result = attempt(self.session.cont.as_ref(), work);
            if is_conflict(&result) { Ok(None) } else { result.map(Some) }
        });
        tried.map_err(|(outcome, _)| outcome)?.ok_or(Outcome::Failed)
    }

    /// Reads all accounts at one moment and compares them.
    fn audit(&mut self) -> bool {
        let Ok(all) = self.attempt("audit", |tx| (0..ACCOUNTS).map(|account| self.get(tx, account)).collect()) else {
            return false;
        };
        let all: Vec<Account> = all;
        let sum: i64 = all.iter().map(|account| account.balance).sum();
        if sum != 0 {
            let balances: Vec<i64> = all.iter().map(|account| account.balance).collect();
            wrong(format!("accounts of class {}: expected a sum of 0, found {sum}: {balances:?}", self.session.class));
        }
        for (account, content) in all.iter().enumerate() {
            let last = Some(content.last[self.client]).filter(|last| *last != 0);
            if let Err(error) = self.ledger.check(&place(account), last) {
                wrong(format!("accounts of class {}, client {}: {error}", self.session.class, self.client));
            }
        }
        true
    }
}

impl Workload for Accounts<'_> {
    fn step(&mut self, random: &mut StdRng) {
        match random.random_range(0..3) {
            0 => drop(self.audit()),
            _ => self.transfer(random),
        }
    }

    fn check(&mut self) -> u64 {
        while !self.audit() {
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
        ACCOUNTS as u64
    }
}

fn dkey(account: usize) -> Vec<u8> {
    format!("account {account}").into_bytes()
}

fn place(account: usize) -> String {
    format!("account/{account}")
}
