//! The client processes: started, told to read back, listened to.

use crate::Run;
use crate::class::Class;
use crate::client::protocol::{Kind, Message, Setup};
use crate::system::System;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

/// Clients of each kind in each container. Histories are only made in one: of many clients rather than of many places.
const EACH: [(Kind, u64); 3] = [(Kind::Objects, 1), (Kind::Files, 1), (Kind::Accounts, 2)];
const HISTORIES: [(Kind, u64); 2] = [(Kind::Registers, 3), (Kind::Lists, 3)];
/// How long a client may take to start, or to end what it does and read everything back.
const ANSWER_LIMIT: Duration = Duration::from_secs(240);
/// Lost or wrong data that is told of one round.
const WRONG_MAX: usize = 30;

/// A running client.
struct Client {
    name: String,
    process: Child,
    input: ChildStdin,
}

/// All of them.
pub struct Clients {
    clients: Vec<Client>,
    setups: Vec<Setup>,
    /// What they say, and that one has ended.
    said: Receiver<(usize, Option<Message>)>,
}

/// What clients have told.
#[derive(Default)]
pub struct Told {
    /// Operations that failed or took long: what, when it ended, how long it took, why.
    pub slow: Vec<(String, u64, u64, Option<String>)>,
    /// Lost or wrong data.
    pub wrong: Vec<String>,
    /// Places read back.
    pub places: u64,
    /// Operations done.
    pub operations: u64,
}

impl Clients {
    /// Starts them, and waits until all of them work.
    pub fn start(system: &System, folder: &Path, run: &Run, seed: u64) -> Clients {
        let mut setups = Vec::new();
        let mut add = |class: &Class, kinds: &[(Kind, u64)]| {
            let kinds = kinds.iter().filter(|(kind, _)| run.work.contains(kind));
            for (kind, index) in kinds.flat_map(|(kind, count)| (0..*count).map(|index| (*kind, index))) {
                let seed = seed.wrapping_add(setups.len() as u64);
                setups.push(Setup {
                    kind,
                    index,
                    class: class.clone(),
                    seed,
                    folder: folder.to_owned(),
                    read_back: false,
                    harm: false,
                });
            }
        };
        run.classes.iter().for_each(|class| add(class, &EACH));
        // In the container that bears the most.
        run.classes.iter().max_by_key(|class| class.bears()).into_iter().for_each(|class| add(class, &HISTORIES));
        let mut clients = launch(system, folder, &setups);
        let told = clients.collect(|message| matches!(message, Message::Ready));
        assert!(told.wrong.is_empty(), "clients don't start: {}", told.wrong.join("\n"));
        clients
    }

    /// Has all end what they do and read everything back; then they wait.
    pub fn check(&mut self) -> Told {
        self.say("check");
        self.collect(|message| matches!(message, Message::Checked { .. }))
    }

    /// Lets them go on.
    pub fn go(&mut self) {
        self.say("go");
    }

    /// Ends them, and has other processes read everything back by the journals.
    pub fn finish(mut self, system: &System, folder: &Path) -> Told {
        self.say("end");
        for client in &mut self.clients {
            let _ = client.process.wait();
        }
        let has_journal = |setup: &&Setup| !matches!(setup.kind, Kind::Registers | Kind::Lists);
        let readers = self.setups.iter().filter(has_journal).cloned();
        let readers: Vec<Setup> = readers.map(|setup| Setup { read_back: true, ..setup }).collect();
        launch(system, folder, &readers).collect(|message| matches!(message, Message::Checked { .. }))
    }

    /// Loses data on purpose.
    pub fn harm(&self, system: &System) {
        let setup = Setup { harm: true, ..self.setups[0].clone() };
        for mut client in launch(system, &setup.folder, std::slice::from_ref(&setup)).clients {
            assert!(client.process.wait().is_ok_and(|status| status.success()), "the harm isn't done");
        }
    }

    fn say(&mut self, word: &str) {
        for client in &mut self.clients {
            // One that has died is noticed by its silence.
            let _ = writeln!(client.input, "{word}");
        }
    }

    /// Listens until each client has said the word that is waited for.
    fn collect(&mut self, is_last: impl Fn(&Message) -> bool) -> Told {
        let (mut told, began) = (Told::default(), Instant::now());
        let mut waited_for = vec![true; self.clients.len()];
        while waited_for.contains(&true) {
            let left = ANSWER_LIMIT.saturating_sub(began.elapsed());
            let (client, message) = match self.said.recv_timeout(left) {
                Ok((client, Some(message))) => (client, message),
                Ok((client, None)) => {
                    if std::mem::take(&mut waited_for[client]) {
                        let name = &self.clients[client].name;
                        told.wrong.push(format!("{name} has ended: see errors-{name}"));
                    }
                    continue;
                }
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => {
                    let silent = self.clients.iter().zip(&waited_for).filter(|(_, waited)| **waited);
                    let silent: Vec<&str> = silent.map(|(client, _)| &client.name[..]).collect();
                    told.wrong.push(format!("no answer within {ANSWER_LIMIT:?} from {}", silent.join(", ")));
                    return told;
                }
            };
            waited_for[client] &= !is_last(&message);
            told.take(&self.clients[client].name, message);
        }
        told
    }
}

impl Told {
    fn take(&mut self, client: &str, message: Message) {
        match message {
            Message::Ready => {}
            Message::Slow { operation, ended_ns, took_ns, error } => {
                self.slow.push((operation, ended_ns, took_ns, error));
            }
            // Who reads something wrong reads it again and again.
            Message::Wrong(_) if self.wrong.len() >= WRONG_MAX => {}
            Message::Wrong(what) => self.wrong.push(format!("{client}: {what}")),
            Message::Checked { places, operations } => {
                self.places += places;
                self.operations += operations;
            }
        }
    }
}

fn launch(system: &System, folder: &Path, setups: &[Setup]) -> Clients {
    let (send, said) = channel();
    let clients = setups.iter().enumerate().map(|(number, setup)| start(system, folder, setup, number, &send));
    Clients { clients: clients.collect(), setups: setups.to_vec(), said }
}

fn start(
    system: &System,
    folder: &Path,
    setup: &Setup,
    number: usize,
    send: &Sender<(usize, Option<Message>)>,
) -> Client {
    let name = setup.name();
    let errors = std::fs::File::options().create(true).append(true).open(folder.join(format!("errors-{name}")));
    let mut command = system.command(std::env::current_exe().expect("this program"));
    command.arg("client").args(["--kind", &format!("{:?}", setup.kind).to_lowercase()]);
    command.args(["--index", &setup.index.to_string(), "--class", &setup.class.to_string()]);
    command.args(["--seed", &setup.seed.to_string()]).arg("--folder").arg(folder);
    command.args(setup.read_back.then_some("--read-back")).args(setup.harm.then_some("--harm"));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors.expect("a file"));
    let mut process = command.spawn().expect("a client runs");
    let (input, output) = (process.stdin.take().expect("piped"), process.stdout.take().expect("piped"));
    let send = send.clone();
    std::thread::spawn(move || {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            let message = serde_json::from_str(&line).expect("a message");
            if send.send((number, Some(message))).is_err() {
                return;
            }
        }
        let _ = send.send((number, None));
    });
    Client { name, process, input }
}
