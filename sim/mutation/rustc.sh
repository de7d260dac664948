#!/usr/bin/env bash
# Cargo's wrapper for the workspace's crates. Only the core gets line counters and assertions, so
# that the simulator keeps its speed. -Cdebug-assertions would also slow the standard library.
case ${CARGO_CRATE_NAME:-} in
    # The runs take far longer than the build.
    sordini_btree | sordini_core | sordini_log | sordini_marks | sordini_mutant | sordini_raft | \
        sordini_sim* | sordini_wire) set -- "$@" -Copt-level=2 ;;
    sordini_broker | sordini_disk | sordini_net) set -- "$@" -Copt-level=0 ;;
esac
case ${CARGO_CRATE_NAME:-} in
    sordini_core | sordini_log | sordini_raft)
        exec "$@" --cap-lints=allow --cfg=debug_assertions -Coverflow-checks -Cinstrument-coverage ;;
    sordini) exec "$@" --cap-lints=allow -Clink-arg=-u__llvm_profile_runtime ;;
    *) exec "$@" --cap-lints=allow ;;
esac
