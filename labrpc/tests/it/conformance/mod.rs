//! Conformance tests: the guarantees that a node has on every backend. Each enabled backend runs
//! the same tests.
//!
//! The other modules of this test cover one backend each: for example, faults in `boots` and
//! `network`, and sockets in `net_host` and `strangers`.

mod disk;
mod messages;
mod nodes;
mod persister;
#[cfg(feature = "net")]
mod real;
#[cfg(feature = "sim")]
mod simulated;
mod world;

/// Generates the tests for each backend. Those under `also_in_tls` run on the real backend a second
/// time, with TLS.
macro_rules! conformance {
    (
        also_in_tls: { $($module:ident: $($test:ident),+;)+ }
        others: { $($group:ident: $($case:ident),+;)+ }
    ) => {
        #[cfg(feature = "sim")]
        mod on_the_simulator {
            use super::world::TestWorld;
            $($(#[test] fn $test() { super::simulated::Simulated::run(super::$module::$test); })+)+
            $($(#[test] fn $case() { super::simulated::Simulated::run(super::$group::$case); })+)+
        }
        #[cfg(feature = "net")]
        mod on_the_machine {
            use super::world::TestWorld;
            $($(#[test] fn $test() { super::real::Real::run(super::$module::$test); })+)+
            $($(#[test] fn $case() { super::real::Real::run(super::$group::$case); })+)+
        }
        #[cfg(feature = "net")]
        mod on_the_machine_in_tls {
            use super::world::TestWorld;
            $($(#[test] fn $test() { super::real::Sealed::run(super::$module::$test); })+)+
        }
    };
}

conformance! {
    also_in_tls: {
        nodes:
            after_its_end_a_boot_has_no_effect_and_its_operations_never_return;
        messages:
            a_message_arrives_as_it_was_sent,
            messages_arrive_in_order_including_those_to_the_sender_itself,
            each_call_gets_its_own_reply,
            a_node_can_call_itself,
            a_call_without_a_reply_ends_at_its_deadline,
            a_late_reply_is_dropped,
            dropping_a_recv_loses_no_message,
            dropping_a_call_does_not_affect_other_calls,
            sending_never_waits,
            a_restarted_node_is_reachable_again;
    }
    others: {
        nodes:
            a_clock_never_goes_backwards_and_no_sleep_ends_early,
            a_sleep_can_be_rescheduled_while_it_waits,
            random_streams_depend_on_their_purpose_and_unique_numbers_are_unique,
            a_task_runs_until_its_boot_ends,
            a_halted_node_stops_and_can_be_restarted;
        disk:
            files_can_be_written_read_and_truncated,
            blocking_operations_reach_the_same_files,
            append_and_sync_appends_to_the_end_of_the_file,
            files_can_be_renamed_listed_and_removed,
            operations_on_a_missing_file_fail_without_side_effects,
            written_data_survives_the_end_of_a_process,
            the_owner_of_a_lock_and_its_next_boot_can_lock_the_directory_again;
        persister:
            a_new_log_is_empty_and_its_records_survive_a_restart,
            a_torn_tail_is_dropped,
            damage_to_durable_records_is_refused,
            a_rewritten_log_replaces_the_old_one,
            a_snapshot_survives_a_restart,
            a_state_and_its_snapshot_are_saved_atomically;
    }
}
