//! An interval tree in pages: a B+-tree whose inner nodes know the [`Bounds`] of each child.
//!
//! An insertion or removal reads one page of each level, and writes those that change. Pages are freed when empty, and never merged.

use crate::entry::{Bounds, Range};
use daos_common::{Der, Error, Result};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;

/// The most items in a page. It keeps pages below 4 KiB, and so off the data tier.
const FANOUT: usize = 32;
/// Only a damaged tree is deeper.
const DEPTH_MAX: u32 = 16;

/// What a tree holds. Its order begins with the first byte of its range.
pub(crate) trait Item: Copy + Ord {
    fn range(&self) -> Range;
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct PageId(pub(crate) u64);

/// The top of every tree, and the only page that may be empty.
pub(crate) const TOP: PageId = PageId(0);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Node<T> {
    Leaf(Vec<T>),
    Inner(Vec<Child<T>>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Child<T> {
    page: PageId,
    lowest: T,
    bounds: Bounds,
}

impl<T: Item> Node<T> {
    pub(crate) const EMPTY: Node<T> = Node::Leaf(Vec::new());

    pub(crate) fn bounds(&self) -> Bounds {
        match self {
            Node::Leaf(items) => Bounds::of(items.iter().map(T::range)),
            Node::Inner(children) => Bounds::of(children.iter().flat_map(|child| child.bounds.ranges())),
        }
    }

    fn lowest(&self) -> Option<T> {
        match self {
            Node::Leaf(items) => items.first().copied(),
            Node::Inner(children) => children.first().map(|child| child.lowest),
        }
    }

    pub(crate) fn is_overfull(&self) -> bool {
        match self {
            Node::Leaf(items) => items.len() > FANOUT,
            Node::Inner(children) => children.len() > FANOUT,
        }
    }

    fn split_off_half(&mut self) -> Node<T> {
        match self {
            Node::Leaf(items) => Node::Leaf(items.split_off(FANOUT / 2)),
            Node::Inner(children) => Node::Inner(children.split_off(FANOUT / 2)),
        }
    }
}

pub(crate) fn damaged() -> Error {
    Der::IO.err("a file's lock table is damaged; replace the file by a copy of it")
}

/// A tree, by where its pages are.
pub(crate) trait Tree<T: Item>: Sized {
    fn read(&mut self, page: PageId) -> Result<Arc<Node<T>>>;

    /// An empty node frees the page.
    fn write(&mut self, page: PageId, node: Node<T>);

    fn allocate(&mut self) -> Result<PageId>;

    fn contains(&mut self, item: &T) -> Result<bool> {
        let mut page = TOP;
        for _ in 0..DEPTH_MAX {
            match &*self.read(page)? {
                Node::Leaf(items) => return Ok(items.binary_search(item).is_ok()),
                Node::Inner(children) => page = children[child_for(children, item)?].page,
            }
        }
        Err(damaged())
    }

    fn insert(&mut self, item: T) -> Result<()> {
        edit(self, &item, |items| {
            if let Err(at) = items.binary_search(&item) {
                items.insert(at, item);
            }
        })
    }

    fn remove(&mut self, item: &T) -> Result<()> {
        edit(self, item, |items| items.retain(|other| other != item))
    }

    /// Visits the items that conflict with a range, in order.
    fn each_conflict(&mut self, range: Range, mut visit: impl FnMut(&T) -> ControlFlow<()>) -> Result<()> {
        let mut pending = vec![(TOP, 0)];
        while let Some((page, depth)) = pending.pop() {
            match &*self.read(page)? {
                Node::Leaf(items) => {
                    if items
                        .iter()
                        .filter(|item| item.range().conflicts_with(range))
                        .try_for_each(&mut visit)
                        .is_break()
                    {
                        break;
                    }
                }
                Node::Inner(_) if depth == DEPTH_MAX => return Err(damaged()),
                Node::Inner(children) => {
                    let may_conflict = |child: &&Child<T>| child.bounds.ranges().any(|it| it.conflicts_with(range));
                    pending.extend(children.iter().rev().filter(may_conflict).map(|child| (child.page, depth + 1)));
                }
            }
        }
        Ok(())
    }
}

fn child_for<T: Item>(children: &[Child<T>], item: &T) -> Result<usize> {
    let (_, later) = children.split_first().ok_or_else(damaged)?;
    Ok(later.partition_point(|child| child.lowest <= *item))
}

/// Changes the leaf in which an item belongs.
fn edit<T: Item>(tree: &mut impl Tree<T>, item: &T, change: impl FnOnce(&mut Vec<T>)) -> Result<()> {
    let Some(mut top) = edited(tree, TOP, 0, item, change)? else { return Ok(()) };
    if top.is_overfull() {
        let page = tree.allocate()?;
        top = Node::Inner(store(tree, page, top)?);
    } else if let Node::Inner(children) = &top {
        match children[..] {
            [] => top = Node::EMPTY,
            [only] => {
                top = Arc::unwrap_or_clone(tree.read(only.page)?);
                tree.write(only.page, Node::EMPTY);
            }
            _ => {}
        }
    }
    tree.write(TOP, top);
    Ok(())
}

/// The new contents of a page, which may be too many or none; `None` if they are the same. The pages below it are written.
fn edited<T: Item>(
    tree: &mut impl Tree<T>,
    page: PageId,
    depth: u32,
    item: &T,
    change: impl FnOnce(&mut Vec<T>),
) -> Result<Option<Node<T>>> {
    let before = tree.read(page)?;
    let mut node = Node::clone(&before);
    match &mut node {
        Node::Leaf(items) => change(items),
        Node::Inner(_) if depth == DEPTH_MAX => return Err(damaged()),
        Node::Inner(children) => {
            let at = child_for(children, item)?;
            let below = children[at].page;
            let Some(changed) = edited(tree, below, depth + 1, item, change)? else { return Ok(None) };
            children.splice(at..=at, store(tree, below, changed)?);
        }
    }
    Ok((node != *before).then_some(node))
}

/// Writes a node to as many pages as it needs: none, this one, or another too.
fn store<T: Item>(tree: &mut impl Tree<T>, page: PageId, mut node: Node<T>) -> Result<Vec<Child<T>>> {
    let upper = if node.is_overfull() { Some((tree.allocate()?, node.split_off_half())) } else { None };
    let write = |(page, node): (PageId, Node<T>)| {
        let child = node.lowest().map(|lowest| Child { page, lowest, bounds: node.bounds() });
        tree.write(page, if child.is_some() { node } else { Node::EMPTY });
        child
    };
    Ok([(page, node)].into_iter().chain(upper).filter_map(write).collect())
}

/// A tree in memory. Its operations don't fail.
pub(crate) struct InMemory<T> {
    pages: HashMap<PageId, Arc<Node<T>>>,
    allocated: u64,
}

impl<T> Default for InMemory<T> {
    fn default() -> Self {
        InMemory { pages: HashMap::new(), allocated: 0 }
    }
}

impl<T: Item> Tree<T> for InMemory<T> {
    fn read(&mut self, page: PageId) -> Result<Arc<Node<T>>> {
        Ok(self.pages.get(&page).cloned().unwrap_or_else(|| Arc::new(Node::EMPTY)))
    }

    fn write(&mut self, page: PageId, node: Node<T>) {
        if node == Node::EMPTY {
            self.pages.remove(&page);
        } else {
            self.pages.insert(page, Arc::new(node));
        }
    }

    fn allocate(&mut self) -> Result<PageId> {
        self.allocated += 1;
        Ok(PageId(self.allocated))
    }
}
