//! The components that pages are built from. Each converts to [`Html`].

mod badge;
mod blocks;
pub(crate) mod format;
mod html;
mod page;
mod table;

pub(crate) use badge::{Badge, Tone};
pub(crate) use blocks::{Card, Empty, Facts, Meter, Notice, Stat};
pub(crate) use html::Html;
pub(crate) use page::Page;
pub(crate) use table::{Filter, Pager, Table};
