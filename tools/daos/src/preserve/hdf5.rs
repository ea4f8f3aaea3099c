//! The HDF5 form of a container's properties, which upstream's `daos` and mpifileutils read and write.
//!
//! | in the root group | type | what |
//! |---|---|---|
//! | attribute `NUM_PROPS` | one `u64` | how many properties follow |
//! | attribute `DAOS_PROP_CO_…` | one `u64` | a property |
//! | attribute `DAOS_PROP_CO_ACL` | strings of variable length | the entries |
//! | dataset `User Attributes` | compound: a string and opaque bytes, both of variable length | left out if there are none |

use super::{Character, is_kept};
use daos_common::acl::Acl;
use daos_common::props::{self, co};
use daos_common::props::{Prop, PropValue};
use daos_common::{Der, Error, Result};
use hdf5_reader::Hdf5File;
use hdf5_writer::{AttributeBuilder, CompoundField, DatasetBuilder, Datatype, Hdf5Builder, WriteOptions};

/// How an HDF5 file begins.
pub const SIGNATURE: &[u8] = b"\x89HDF";
const ATTRIBUTES: &str = "User Attributes";
/// An attribute that upstream lacks: the property `encryption` is in force.
const ENCRYPTED: &str = "ENCRYPTED";
const FIELDS: [&str; 2] = ["Attribute Name", "Attribute Value"];
/// Of a reference to the file's heap, by which a value of variable length is stored.
const REFERENCE_BYTES: usize = 16;

/// Properties by their names in the file, without `DAOS_PROP_CO_`.
const NAMES: [(u32, &str); 18] = [
    (co::LAYOUT_TYPE, "LAYOUT_TYPE"),
    (co::LAYOUT_VER, "LAYOUT_VER"),
    (co::CSUM, "CSUM"),
    (co::CSUM_CHUNK_SIZE, "CSUM_CHUNK_SIZE"),
    (co::CSUM_SERVER_VERIFY, "CSUM_SERVER_VERIFY"),
    (co::REDUN_FAC, "REDUN_FAC"),
    (co::REDUN_LVL, "REDUN_LVL"),
    (co::SNAPSHOT_MAX, "SNAPSHOT_MAX"),
    (co::COMPRESS, "COMPRESS"),
    (co::ENCRYPT, "ENCRYPT"),
    (co::DEDUP, "DEDUP"),
    (co::DEDUP_THRESHOLD, "DEDUP_THRESHOLD"),
    (co::EC_CELL_SZ, "EC_CELL_SZ"),
    (co::EC_PDA, "EC_PDA"),
    (co::RP_PDA, "RP_PDA"),
    (co::PERF_DOMAIN, "PERF_DOMAIN"),
    (co::SCRUBBER_DISABLED, "SCRUBBER_DISABLED"),
    (co::ACL, "ACL"),
];

fn unwritable(error: impl std::fmt::Display) -> Error {
    Der::INVAL.err(format!("the properties can't be put into an HDF5 file: {error}"))
}

fn unreadable(error: impl std::fmt::Display) -> Error {
    Der::INVAL.err(format!("damaged, or not as --preserve-props writes it: {error}"))
}

/// The bytes of the file.
pub fn encode(character: &Character) -> Result<Vec<u8>> {
    let mut attributes = Vec::new();
    for (number, name) in NAMES {
        let name = format!("DAOS_PROP_CO_{name}");
        attributes.push(match props::get(&character.props, number) {
            Some(PropValue::Number(value)) => AttributeBuilder::vector(name, &[*value]),
            Some(PropValue::Bytes(acl)) => AttributeBuilder::vlen_strings(name, &Acl::from_bytes(acl)?.to_texts()?),
            _ => continue,
        });
    }
    attributes.push(AttributeBuilder::vector("NUM_PROPS", &[attributes.len() as u64]));
    attributes.extend(character.is_encrypted.then(|| AttributeBuilder::vector(ENCRYPTED, &[1u64])));
    let attributes = attributes.into_iter().collect::<Result<Vec<_>, _>>().map_err(unwritable)?;
    let file = |datasets: Vec<DatasetBuilder>| {
        let builder = attributes.iter().cloned().fold(Hdf5Builder::new(), Hdf5Builder::attribute);
        let plan = datasets.into_iter().fold(builder, Hdf5Builder::dataset).into_plan();
        plan.and_then(|plan| plan.encode(WriteOptions::default())).map_err(unwritable)
    };
    if character.attributes.is_empty() {
        return file(Vec::new());
    }

    // The writer puts values on the heap for whole datasets only, not for members of a compound. So names and values each get a
    // dataset, which readers pass by, and a first encoding tells the references that the compound then repeats.
    let count = character.attributes.len();
    let (names, values): (Vec<String>, Vec<Vec<u8>>) = character.attributes.iter().cloned().unzip();
    let (shape, byte) = ([count as u64], Datatype::Opaque { size: 1, tag: String::new() });
    let columns = [
        DatasetBuilder::vlen_string_data(FIELDS[0], shape, &names).map_err(unwritable)?,
        DatasetBuilder::vlen_sequence_data(FIELDS[1], byte, shape, values).map_err(unwritable)?,
    ];
    let field = |at: usize| CompoundField {
        name: FIELDS[at].into(),
        byte_offset: (at * REFERENCE_BYTES) as u32,
        datatype: columns[at].datatype().clone(),
    };
    let pair = Datatype::Compound { size: 2 * REFERENCE_BYTES as u32, fields: vec![field(0), field(1)] };
    let with_rows = |rows: Vec<u8>| {
        let table = DatasetBuilder::new(ATTRIBUTES, pair.clone(), shape).raw_data(rows);
        file(columns.iter().cloned().chain([table]).collect())
    };
    let draft = Hdf5File::from_vec(with_rows(vec![0; count * 2 * REFERENCE_BYTES])?).map_err(unwritable)?;
    let references = |name| draft.dataset(name).and_then(|dataset| dataset.read_raw_bytes()).map_err(unwritable);
    let (names, values) = (references(FIELDS[0])?, references(FIELDS[1])?);
    let rows = names.chunks(REFERENCE_BYTES).zip(values.chunks(REFERENCE_BYTES));
    let bytes = with_rows(rows.flat_map(|(name, value)| [name, value].concat()).collect())?;
    assert!(decode(bytes.clone())?.attributes == character.attributes, "both encodings have the same layout");
    Ok(bytes)
}

/// What a file says of the properties that a copy gets.
pub fn decode(bytes: Vec<u8>) -> Result<Character> {
    let file = Hdf5File::from_vec(bytes).map_err(unreadable)?;
    let root = file.root_group().map_err(unreadable)?;
    root.attribute("NUM_PROPS").map_err(unreadable)?;
    let mut found = Character { is_encrypted: root.attribute(ENCRYPTED).is_ok(), ..Character::default() };
    for attribute in root.attributes().map_err(unreadable)? {
        let name = attribute.name.strip_prefix("DAOS_PROP_CO_");
        let Some(&(number, _)) = NAMES.iter().find(|(_, known)| Some(*known) == name) else { continue };
        let value = match number {
            co::ACL => {
                PropValue::Bytes(Acl::parse(&attribute.read_strings().map_err(unreadable)?.join("\n"))?.to_bytes())
            }
            _ => PropValue::Number(attribute.read_scalar().map_err(unreadable)?),
        };
        let info = props::by_number(number)?;
        // 0 stands for "not set" where it is no value.
        match props::validate(info, &value) {
            Ok(()) if is_kept(info) => found.props.push(Prop { number, value }),
            Err(error) if value != PropValue::Number(0) => return Err(error.at(&attribute.name)),
            _ => {}
        }
    }
    if let Some(table) =
        root.datasets().map_err(unreadable)?.iter().find(|dataset| dataset.name().ends_with(ATTRIBUTES))
    {
        found.attributes = user_attributes(table)?;
    }
    Ok(found)
}

fn user_attributes(table: &hdf5_reader::Dataset) -> Result<Vec<(String, Vec<u8>)>> {
    let wrong = || unreadable(format!("{ATTRIBUTES} is no table of names and values"));
    let hdf5_reader::Datatype::Compound { size: size @ 1.., fields } = table.dtype() else { return Err(wrong()) };
    if table.raw_byte_len().map_err(unreadable)? as u64 > super::FILE_BYTES_MAX {
        return Err(wrong());
    }
    let value = |row: &[u8], name: &str| {
        let start = fields.iter().find(|field| field.name == name).ok_or_else(wrong)?.byte_offset as usize;
        let reference = row.get(start..start + table.vlen_reference_size()).ok_or_else(wrong)?;
        table.resolve_vlen_reference_bytes(reference, 1).map_err(unreadable)
    };
    let pair = |row: &[u8]| {
        let name = String::from_utf8(value(row, FIELDS[0])?).map_err(unreadable)?;
        Ok((name.trim_end_matches('\0').to_owned(), value(row, FIELDS[1])?))
    };
    table.read_raw_bytes().map_err(unreadable)?.chunks(*size as usize).map(pair).collect()
}
