//! A client process: one workload, step after step, until it is told to read everything back or to end.
//!
//! It talks with the harness by lines: [`Command`]s come on standard input, [`Message`]s go out as JSON.

mod accounts;
mod files;
mod lists;
pub mod load;
mod objects;
pub mod protocol;
mod recorder;
mod registers;
pub mod session;
mod transaction;

use protocol::{Command, Kind, Message, Setup, tell};
use rand::SeedableRng;
use rand::rngs::StdRng;
use session::{Session, Workload};
use std::io::BufRead;
use std::sync::mpsc::{Receiver, TryRecvError, channel};

/// Runs a client.
pub fn run(setup: &Setup) {
    daos_api::init().expect("the library starts");
    let session = Session::open(&setup.class);
    if setup.harm {
        return objects::harm(&session);
    }
    let mut workload: Box<dyn Workload + '_> = match setup.kind {
        Kind::Objects => Box::new(objects::Objects::new(&session, setup)),
        Kind::Files => Box::new(files::Files::new(&session, setup)),
        Kind::Accounts => Box::new(accounts::Accounts::new(&session, setup)),
        Kind::Registers => Box::new(registers::Registers::new(&session, setup)),
        Kind::Lists => Box::new(lists::Lists::new(&session, setup)),
    };
    let check = |workload: &mut Box<dyn Workload + '_>| {
        let operations = session.operations.take();
        tell(&Message::Checked { places: workload.check(), operations });
    };
    if setup.read_back {
        return check(&mut workload);
    }
    let mut random = StdRng::seed_from_u64(setup.seed);
    let commands = listen();
    tell(&Message::Ready);
    loop {
        match commands.try_recv() {
            Err(TryRecvError::Empty) => workload.step(&mut random),
            Ok(Command::Check) => {
                check(&mut workload);
                if commands.recv() != Ok(Command::Go) {
                    return;
                }
            }
            Ok(Command::Go) => {}
            Ok(Command::End) | Err(TryRecvError::Disconnected) => return,
        }
    }
}

fn listen() -> Receiver<Command> {
    let (send, commands) = channel();
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().lines().map_while(Result::ok) {
            let command = match &line[..] {
                "check" => Command::Check,
                "go" => Command::Go,
                _ => Command::End,
            };
            if send.send(command).is_err() {
                return;
            }
        }
    });
    commands
}
