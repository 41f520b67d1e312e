//! What the engine does with a task, told in a few lines each; and what it never does.

mod adopt;
mod failure;
mod fixture;
mod life;
mod properties;
mod restart;
mod stop;
