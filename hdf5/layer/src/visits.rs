//! Recursive visits of links and objects. The connector's own visit of objects gives their last names in place of their paths,
//! and never ends on a cycle of hard links.

use crate::hdf5::{self, Open};
use crate::types::{
    DEFAULT, FAILED, H5_ITER_DEC, H5O_TYPE_GROUP, Id, LinkInfo, ObjectInfo, OldObjectInfo, Status, Visitor,
};
use crate::{links, objects};
use std::collections::BTreeSet;
use std::ffi::{CStr, CString, c_char, c_int, c_void};

/// A link that a walk has come to.
pub struct Step<'a> {
    /// From the group at which the walk began.
    pub path: &'a CStr,
    pub link: &'a LinkInfo<u64>,
    /// Its object, if it is the first hard link to that.
    pub object: Option<&'a ObjectInfo>,
}

/// Walks depth first through the links below a group, until `visit` gives something else than 0. Each group is entered once.
/// `None` leaves the cause on the error stack.
pub fn walk(top: &Open, index: c_int, order: c_int, mut visit: impl FnMut(Step) -> Status) -> Option<Status> {
    let to_pop = |group: &Open| {
        let mut links = links::listing(group.0, index)?;
        if order != H5_ITER_DEC {
            links.reverse();
        }
        Some(links)
    };
    let mut seen = BTreeSet::from([objects::basic_info(top.0, c".")?.token[0]]);
    let mut groups = vec![(top.clone(), Vec::new(), to_pop(top)?)];
    while let Some((group, prefix, links)) = groups.last_mut() {
        let Some((name, link)) = links.pop() else {
            groups.pop();
            continue;
        };
        let path = CString::new([prefix, name.to_bytes()].concat()).unwrap_or_default();
        let is_new = link.kind == links::HARD && seen.insert(link.target);
        let object = if is_new { Some(objects::full_info(group.0, &name)?) } else { None };
        match visit(Step { path: &path, link: &link, object: object.as_ref() }) {
            0 => {}
            stop => return Some(stop),
        }
        if object.is_some_and(|object| object.kind == H5O_TYPE_GROUP) {
            // SAFETY: a string.
            let member = Open::new(unsafe { hdf5::H5Oopen(group.0, name.as_ptr(), DEFAULT) })?;
            let links = to_pop(&member)?;
            groups.push((member, [path.to_bytes(), b"/"].concat(), links));
        }
    }
    Some(0)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Lvisit_by_name1(
    at: Id,
    name: *const c_char,
    index: c_int,
    order: c_int,
    visitor: Option<Visitor<LinkInfo<u64>>>,
    data: *mut c_void,
    lapl: Id,
) -> Status {
    // SAFETY: the contract.
    unsafe {
        let Some(visit) = visitor.filter(|_| hdf5::is_daos(at)) else {
            return hdf5::H5Lvisit_by_name1(at, name, index, order, visitor, data, lapl);
        };
        let Some(top) = Open::new(hdf5::H5Oopen(at, name, lapl)) else { return FAILED };
        walk(&top, index, order, |step| visit(top.0, step.path.as_ptr(), step.link, data)).unwrap_or(FAILED)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Ovisit_by_name1(
    at: Id,
    name: *const c_char,
    index: c_int,
    order: c_int,
    visitor: Option<Visitor<OldObjectInfo>>,
    data: *mut c_void,
    lapl: Id,
) -> Status {
    // SAFETY: the contract.
    unsafe {
        let Some(visit) = visitor.filter(|_| hdf5::is_daos(at)) else {
            return hdf5::H5Ovisit_by_name1(at, name, index, order, visitor, data, lapl);
        };
        let Some(top) = Open::new(hdf5::H5Oopen(at, name, lapl)) else { return FAILED };
        let Some(info) = objects::full_info(top.0, c".") else { return FAILED };
        let show = |path: &CStr, info| visit(top.0, path.as_ptr(), &objects::old(&info), data);
        match show(c".", info) {
            0 if info.kind == H5O_TYPE_GROUP => {
                walk(&top, index, order, |step| step.object.map_or(0, |info| show(step.path, *info))).unwrap_or(FAILED)
            }
            status => status,
        }
    }
}
