//! Which server a clerk asks, and when. The servers respond from a script.

use super::sum::{Sum, SumQuery, SumResponse};
use super::{idle_node, ms, simulate};
use labrpc::sim::SimHandle;
use labrpc::{Env, Index, NodeId};
use shardlab::kvraft::KINDS;
use shardlab::rsm::{
    Consistency, Failure, Response, RetryPolicy, ServiceClerk, SessionId, SharedServers, TooLarge,
};
use shardlab::shardmaster::MasterClerk;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const POLICY: RetryPolicy =
    RetryPolicy { deadline: ms(300), attempt_timeout: ms(50), backoff: ms(10), bug: None };
const ANSWER: SumResponse = Response::Read { index: Index(1), answer: Some(7) };

/// Servers 1 to 3, and the node of their clerks.
struct ScriptedServers {
    client: Env,
    list: SharedServers,
    /// The next responses, whichever server is asked. `None` is no response. When the script has
    /// ended, the servers respond with [`ANSWER`].
    script: Arc<Mutex<VecDeque<Option<SumResponse>>>>,
    /// For each request, the server and the milliseconds since the servers started.
    requests: Arc<Mutex<Vec<(u32, u128)>>>,
}

impl ScriptedServers {
    async fn start(lab: &SimHandle) -> ScriptedServers {
        let ids = [1, 2, 3].map(NodeId);
        let servers = ScriptedServers {
            client: idle_node(lab, NodeId(9)).await,
            list: ids.to_vec().into(),
            script: Arc::default(),
            requests: Arc::default(),
        };
        let envs = futures::future::join_all(ids.map(|id| idle_node(lab, id))).await;
        for env in envs {
            let (script, requests) = (servers.script.clone(), servers.requests.clone());
            let began = env.now();
            env.clone().spawn(async move {
                loop {
                    let request = env.accept().await;
                    let at = env.now().since(began).as_millis();
                    requests.lock().unwrap().push((env.id().0, at));
                    let next = script.lock().unwrap().pop_front();
                    if let Some(response) = next.unwrap_or(Some(ANSWER)) {
                        env.reply(&request, labgob::encode(&response).unwrap());
                    }
                }
            });
        }
        servers
    }

    fn clerk(&self) -> ServiceClerk<Sum<false>> {
        ServiceClerk::new(self.client.clone(), self.list.clone(), KINDS, POLICY)
    }

    fn will_respond(&self, responses: impl IntoIterator<Item = Option<SumResponse>>) {
        self.script.lock().unwrap().extend(responses);
    }

    fn take_requests(&self) -> Vec<(u32, u128)> {
        std::mem::take(&mut self.requests.lock().unwrap())
    }

    /// The servers that were asked since the last call.
    fn take_asked(&self) -> Vec<u32> {
        self.take_requests().into_iter().map(|(server, _)| server).collect()
    }
}

fn not_leader(leader: u32) -> Option<SumResponse> {
    Some(Response::NotLeader(Some(NodeId(leader))))
}

#[test]
fn a_response_determines_which_server_a_clerk_asks_next_and_when() {
    let cases = [
        (vec![not_leader(3)], vec![(1, 0), (3, 0)]),
        (vec![Some(Response::Unknown(Some(NodeId(3))))], vec![(1, 0), (3, 0)]),
        (vec![not_leader(8)], vec![(1, 0), (2, 0)]),
        (vec![Some(Response::Malformed)], vec![(1, 0), (2, 0)]),
        (vec![Some(Response::Busy)], vec![(1, 0), (1, 10)]),
        // Server 2 names a leader that has just failed to respond.
        (vec![None, not_leader(1)], vec![(1, 0), (2, 50), (3, 50)]),
    ];
    for (script, expected) in cases {
        simulate(move |lab| async move {
            let servers = ScriptedServers::start(&lab).await;
            servers.will_respond(script.clone());
            assert_eq!(servers.clerk().query(SumQuery::Total).await, Ok((Index(1), Some(7))));
            assert_eq!(servers.take_requests(), expected, "{script:?}");
        });
    }
}

/// Server 1 is cut off together with server 2, which still names it as the leader.
#[test]
fn a_clerk_gets_past_a_silent_or_busy_leader_even_if_that_takes_several_requests() {
    for response in [None, Some(Response::Busy)] {
        simulate(move |lab| async move {
            let servers = ScriptedServers::start(&lab).await;
            let mut clerk = servers.clerk();
            // Each of these requests has time for one attempt.
            clerk.set_retry_policy(RetryPolicy { deadline: ms(50), backoff: ms(300), ..POLICY });
            let attempts = if response.is_some() { 2 } else { 1 };
            for _ in 0..attempts {
                servers.will_respond([response.clone()]);
                assert_eq!(clerk.query(SumQuery::Total).await, Err(Failure::Unknown));
                assert_eq!(servers.take_asked(), [1], "{response:?}");
            }
            servers.will_respond([not_leader(1)]);
            clerk.query(SumQuery::Total).await.unwrap();
            assert_eq!(servers.take_asked(), [2, 3], "{response:?}");
        });
    }
}

#[test]
fn the_pause_after_each_round_of_failures_doubles_up_to_a_limit() {
    simulate(|lab| async move {
        let servers = ScriptedServers::start(&lab).await;
        servers.will_respond(vec![Some(Response::NotLeader(None)); 99]);
        assert_eq!(servers.clerk().query(SumQuery::Total).await, Err(Failure::Unknown));
        let rounds = [0, 10, 30, 70, 150, 230].map(|at| [(1, at), (2, at), (3, at)]);
        assert_eq!(servers.take_requests(), rounds.concat());
    });
}

#[test]
fn a_clerk_sends_nothing_when_no_time_is_left() {
    simulate(|lab| async move {
        let servers = ScriptedServers::start(&lab).await;
        let no_time = RetryPolicy { deadline: Duration::ZERO, ..POLICY };
        let mut clerk = servers.clerk();
        clerk.set_retry_policy(no_time);
        assert_eq!(clerk.apply_idempotent(0).await, Err(Failure::Unavailable));
        let mut clerk = MasterClerk::new(servers.client.clone(), servers.list.clone(), POLICY);
        clerk.set_retry_policy(no_time);
        assert_eq!(clerk.query(None).await, Err(Failure::Unavailable));
        lab.sleep(ms(1)).await;
        assert_eq!(servers.take_asked(), [0; 0]);
    });
}

#[test]
fn a_clerk_reports_the_outcome_that_the_server_sends() {
    simulate(|lab| async move {
        let servers = ScriptedServers::start(&lab).await;
        let mut clerk = servers.clerk();
        let error = TooLarge { size: 5, limit: 4 };
        let script = [
            Response::Done { index: Index(3), reply: 8 },
            Response::Registered(SessionId(4)),
            Response::TooLarge(error),
        ];
        servers.will_respond(script.map(Some));
        assert_eq!(clerk.apply_idempotent(0).await, Ok((Index(3), 8)));
        assert_eq!(clerk.command(5).await, Err(Failure::TooLarge(error)));
    });
}

#[test]
fn the_caller_can_direct_a_clerk_to_a_server_or_away_from_it() {
    simulate(|lab| async move {
        let servers = ScriptedServers::start(&lab).await;
        let mut clerk = servers.clerk();
        clerk.presume_leader(NodeId(3));
        clerk.presume_leader(NodeId(8));
        clerk.query(SumQuery::Total).await.unwrap();
        clerk.skip_leader();
        clerk.query(SumQuery::Total).await.unwrap();
        assert_eq!(servers.take_asked(), [3, 1]);
    });
}

#[test]
fn a_clerk_adopts_a_new_list_of_servers_and_keeps_its_leader_if_it_can() {
    simulate(|lab| async move {
        let servers = ScriptedServers::start(&lab).await;
        let mut clerk = servers.clerk();
        for (list, asked) in [(vec![3, 1], 1), (vec![2, 3], 2), (vec![], 2)] {
            servers.list.set(&list.iter().copied().map(NodeId).collect::<Vec<_>>());
            clerk.query(SumQuery::Total).await.unwrap();
            assert_eq!(servers.take_asked(), [asked], "{list:?}");
        }
        assert_eq!(*servers.list.list(), [NodeId(2), NodeId(3)], "an empty list is ignored");
    });
}

#[test]
fn clerks_take_the_replicas_in_turn_and_each_stays_with_its_own() {
    simulate(|lab| async move {
        let servers = ScriptedServers::start(&lab).await;
        for replica in [2, 3, 1] {
            let mut clerk = servers.clerk();
            for _ in 0..2 {
                clerk.query_replica(SumQuery::Total, Consistency::Stale).await.unwrap();
                clerk.query(SumQuery::Total).await.unwrap();
            }
            assert_eq!(servers.take_asked(), [replica, 1, replica, 1]);
        }
    });
}

#[test]
fn a_clerk_asks_the_leader_when_its_replica_does_not_respond() {
    simulate(|lab| async move {
        let servers = ScriptedServers::start(&lab).await;
        servers.will_respond([None]);
        servers.clerk().query_replica(SumQuery::Total, Consistency::Stale).await.unwrap();
        assert_eq!(servers.take_requests(), [(2, 0), (1, 50)]);
    });
}
