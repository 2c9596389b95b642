//! Scenarios of the first lab that the course lacks: partial partitions, clock drift, disk faults,
//! crashes at any effect, membership changes, and combinations of these.

/// Networks, clocks and clients.
mod networks {
    crate::common::scenarios! {
        single_server,
        even_clusters,
        one_way_partition,
        bridge,
        ring_of_majorities,
        rejoin_quietly,
        dead_minority,
        paused_leader,
        crooked_clocks,
        leader_transfer,
        duplicated_messages,
        heavy_tails,
        bouncing_leadership,
        stale_reads,
    }
}

/// Crashes and disks.
mod disks {
    crate::common::scenarios! {
        crash_at_any_effect,
        torn_tails,
        power_failure_after_ack,
        slow_disks,
        stalled_disk,
        failing_disks,
        damaged_log,
        damaged_last_write,
        slow_service_snapshot,
        outdated_disk,
        emptied_disk,
        second_process,
        loss_that_only_the_leader_sees,
        older_entries_return,
        transfer_to_a_server_that_has_lost_entries,
    }
}

/// Membership changes.
mod membership {
    crate::common::scenarios! {
        membership_dead_server,
        membership_one_to_five,
        membership_leaders_go,
        membership_learner_far_behind,
        membership_removed_unheard,
        membership_chaos,
    }
}

/// Combined faults.
mod chaos {
    crate::common::scenarios! {
        chaos,
        chaos_snapshot,
    }
}

#[test]
fn every_scenario_is_tested() {
    let tested = [networks::NAMES, disks::NAMES, membership::NAMES, chaos::NAMES];
    crate::common::assert_all_tested(&[sim::scenario::Origin::Extended], &tested);
}
