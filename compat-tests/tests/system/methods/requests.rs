//! The methods by the descriptors of the protocol, and requests for each: one that is fine, and those that differ from it in
//! one field, which has a value as far out as its type allows.

use crate::harness::tree;
use daos_proto::ctl::{SetLogMasksReq, SmdQueryReq};
use daos_proto::drpc::Method;
use daos_proto::mgmt::*;
use protox::Compiler;
use protox::prost::Message;
use protox::prost::encoding::{WireType, encode_key};
use protox::prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage, Value,
};
use std::collections::HashMap;

/// The pool that is there to be maltreated.
const VICTIM: &str = "0b5e55ed-0000-4000-8000-000000000001";
/// Its UUID where an engine is told to make it. The management service has what it has destroyed removed once more, at any time.
pub const STRAY: &str = "0b5e55ed-0000-4000-8000-000000000002";
/// Its label.
pub const LABEL: &str = "victim";
/// Its container, where it needs one.
pub const CONTAINER: &str = "box";
/// Bytes of a long text, numbers in a long list.
const LONG: usize = 1 << 20;
const MANY: usize = 20_000;

/// Where a method is served.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Door {
    /// daos_server's management port.
    Port,
    /// The socket of daos_agent, daos_server, or the engine.
    Agent,
    Server,
    Engine,
}

/// A method.
pub struct Target {
    /// `/package.Service/Method`, or the name of the dRPC method.
    pub name: String,
    pub door: Door,
    /// Of dRPC.
    pub method: Option<Method>,
    /// Its messages, if it has any.
    pub request: Option<MessageDescriptor>,
    pub answer: Option<MessageDescriptor>,
}

/// All methods that somebody serves.
pub fn targets() -> Vec<Target> {
    let pool = descriptors();
    let services = pool.services().flat_map(|service| service.methods().collect::<Vec<_>>());
    let grpc = services.map(|method| Target {
        name: format!("/{}/{}", method.parent_service().full_name(), method.name()),
        door: Door::Port,
        method: None,
        request: Some(method.input()),
        answer: Some(method.output()),
    });
    let drpc = Method::ALL.iter().filter(|method| **method != Method::KillRank).map(|&method| {
        let (request, answer) = method.contract().split_once('→').expect("what it takes and gives");
        let message = |text: &str| {
            let name = text.split('`').nth(1)?;
            Some(pool.get_message_by_name(name).unwrap_or_else(|| panic!("{method}: no message {name}")))
        };
        let doors = [("to agent", Door::Agent), ("to server", Door::Server), ("to engine", Door::Engine)];
        let door = doors.iter().find(|(words, _)| request.contains(words)).expect("who serves it").1;
        Target {
            name: method.name().to_owned(),
            door,
            method: Some(method),
            request: message(request),
            answer: message(answer),
        }
    });
    grpc.chain(drpc).collect()
}

fn descriptors() -> DescriptorPool {
    let root = tree().join("proto/proto");
    let mut compiler = Compiler::new([&root]).expect("the folder");
    let mut folders = vec![root];
    while let Some(folder) = folders.pop() {
        for path in std::fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path()) {
            match path.is_dir() {
                true => folders.push(path),
                false => drop(compiler.open_file(path).expect("it compiles")),
            }
        }
    }
    compiler.descriptor_pool()
}

impl Target {
    /// Whether it is about pools, which may be worse off afterwards.
    pub fn is_about_pools(&self) -> bool {
        ["POOL", "CONT"].iter().any(|word| self.name.to_uppercase().contains(word))
    }

    /// The last word of its name, as both protocols write it.
    pub fn is_named(&self, name: &str) -> bool {
        self.name.replace('_', "").to_lowercase().ends_with(name)
    }

    /// A request that is well-formed, and names a pool and ranks where it has to.
    pub fn good(&self) -> Vec<u8> {
        let Some(request) = &self.request else { return Vec::new() };
        let mut made = DynamicMessage::decode(request.clone(), &self.particulars()[..]).expect("its request");
        complete(&mut made, if self.method == Some(Method::PoolCreate) { STRAY } else { VICTIM });
        made.encode_to_vec()
    }

    /// What a request needs beyond a pool's id.
    fn particulars(&self) -> Vec<u8> {
        let id = VICTIM.to_owned();
        let property = PoolProperty { number: 1, value: Some(pool_property::Value::Strval(LABEL.to_owned())) };
        let (properties, tier_bytes) = (vec![property], vec![64 << 20]);
        let is = |name| self.is_named(name);
        if is("poolcreate") {
            PoolCreateReq { acl: vec!["A::EVERYONE@:rw".to_owned()], properties, tier_bytes, ..Default::default() }
                .encode_to_vec()
        } else if is("poolsetprop") {
            PoolSetPropReq { properties, ..Default::default() }.encode_to_vec()
        } else if is("poolresize") {
            PoolResizeReq { tier_bytes: vec![72 << 20], ..Default::default() }.encode_to_vec()
        } else if is("poolextend") {
            PoolExtendReq { ranks: vec![0], tier_bytes, ..Default::default() }.encode_to_vec()
        } else if is("pooloverwriteacl") || is("poolupdateacl") {
            ModifyAclReq { entries: vec!["A::EVERYONE@:rw".to_owned()], ..Default::default() }.encode_to_vec()
        } else if is("pooldeleteacl") {
            DeleteAclReq { principal: "EVERYONE@".to_owned(), ..Default::default() }.encode_to_vec()
        } else if is("join") {
            // An engine that isn't there, of another provider.
            let (uri, addr) = ("ofi+verbs://127.0.0.1:1".to_owned(), "127.0.0.1:1".to_owned());
            JoinReq { uuid: id, rank: u32::MAX, uri, addr, ..Default::default() }.encode_to_vec()
        } else if is("contsetowner") {
            ContSetOwnerReq { cont_id: CONTAINER.to_owned(), owner_user: "ann@".to_owned(), ..Default::default() }
                .encode_to_vec()
        } else if is("smdquery") {
            SmdQueryReq { omit_devices: true, ..Default::default() }.encode_to_vec()
        } else if is("setenginelogmasks") {
            SetLogMasksReq { masks: "INFO".to_owned(), ..Default::default() }.encode_to_vec()
        } else if is("systemrebuildmanage") {
            SystemRebuildManageReq { op_code: 1, ..Default::default() }.encode_to_vec()
        } else {
            Vec::new()
        }
    }

    /// Requests with one field each far out, by what is wrong with them.
    pub fn extremes(&self) -> Vec<(String, Vec<u8>)> {
        let Some(request) = &self.request else { return Vec::new() };
        let good = DynamicMessage::decode(request.clone(), &self.good()[..]).expect("its own request");
        let mut made = Vec::new();
        for field in request.fields() {
            for (what, value) in extremes(&field, 2) {
                let mut message = good.clone();
                match (value, message.get_field_mut(&field)) {
                    (Value::List(more), Value::List(list)) => list.extend(more),
                    (value, place) => *place = value,
                }
                made.push((what, message.encode_to_vec()));
            }
            if field.kind() == Kind::String {
                let mut bytes = good.encode_to_vec();
                encode_key(field.number(), WireType::LengthDelimited, &mut bytes);
                bytes.extend([2, 0xff, 0xfe]);
                made.push((format!("{}: no UTF-8", field.name()), bytes));
            }
        }
        made
    }
}

/// Fills in ids of the pool, and a set of ranks that aren't there.
fn complete(message: &mut DynamicMessage, pool: &str) {
    for field in message.descriptor().fields().filter(|field| !field.is_list() && field.kind() == Kind::String) {
        let value = match field.name() {
            "id" | "pool_id" | "uuid" | "pool" | "poolUUID" => pool,
            "label" => LABEL,
            "ranks" => "7",
            _ => continue,
        };
        message.set_field(&field, Value::String(value.to_owned()));
    }
}

/// Values that a field can have and hardly ever has; those of messages within it, `depth` levels down.
fn extremes(field: &FieldDescriptor, depth: u32) -> Vec<(String, Value)> {
    let named = |what: &str, value| (format!("{}: {what}", field.name()), value);
    if field.is_map() {
        let with = |key: String| Value::Map(HashMap::from([(MapKey::String(key), Value::String("x".to_owned()))]));
        return vec![named("empty", with(String::new())), named("long", with("x".repeat(LONG)))];
    }
    let values = match field.kind() {
        Kind::String => {
            vec![named("empty", Value::String(String::new())), named("long", Value::String("ä".repeat(LONG / 2)))]
        }
        Kind::Bytes => vec![named("long", Value::Bytes(vec![0xff; LONG].into()))],
        Kind::Bool => vec![named("true", Value::Bool(true))],
        Kind::Enum(_) => [i32::MAX, i32::MIN].map(|it| named("unknown", Value::EnumNumber(it))).into(),
        Kind::Int32 => [i32::MAX, i32::MIN].map(|it| named("far out", Value::I32(it))).into(),
        Kind::Uint32 => vec![named("far out", Value::U32(u32::MAX))],
        Kind::Uint64 => vec![named("far out", Value::U64(u64::MAX))],
        Kind::Float => [f32::NAN, f32::MAX, -1.0].map(|it| named("far out", Value::F32(it))).into(),
        Kind::Double => [f64::NAN, f64::MAX, -1.0].map(|it| named("far out", Value::F64(it))).into(),
        Kind::Message(inner) => {
            let mut made = vec![named("empty", Value::Message(DynamicMessage::new(inner.clone())))];
            for within in inner.fields().filter(|_| depth > 0) {
                for (what, value) in extremes(&within, depth - 1) {
                    let mut message = DynamicMessage::new(inner.clone());
                    message.set_field(&within, value);
                    made.push(named(&what, Value::Message(message)));
                }
            }
            made
        }
        other => panic!("{}: what is far out for {other:?}?", field.full_name()),
    };
    let is_long = |value: &Value| matches!(value, Value::String(_) | Value::Message(_) | Value::Bytes(_));
    let list = |value: Value| Value::List(vec![value.clone(); if is_long(&value) { 1 } else { MANY }]);
    match field.is_list() {
        true => values.into_iter().map(|(what, value)| (what, list(value))).collect(),
        false => values,
    }
}
