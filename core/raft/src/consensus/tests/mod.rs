//! The replicas of production in a world that a model checker can enumerate.

mod clauses;
mod contradictions;
mod play;
mod retirement;
mod traces;
mod walks;
mod world;
