//! Bugs that stop the work of a service, and violate no check of safety.

crate::bug_macros::bugs! {
    /// A leader is deposed while its read barrier is in the log, and waits for this barrier
    /// forever. When the server leads again, it answers no read.
    LostBarrierBlocksReads = "lost-barrier-blocks-reads" {
        suite: "shardkv",
        layer: Service,
        difficulty: (Medium, because "only a run that demands its work sees that reads stop"),
        rule: "this program: a healthy majority serves its clients",
    }
    /// A read that fails keeps its place among the waiting reads. After enough failures, the server
    /// refuses all reads as busy.
    RefusedReadsKeepPlaces = "refused-reads-keep-places" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "only a run that demands its work sees that reads stop"),
        rule: "this program: a healthy majority serves its clients",
    }
}
