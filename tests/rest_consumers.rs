//! REST consumers.
