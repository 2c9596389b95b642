//! The discovery port.

use bytes::BytesMut;
use protocols::Flow;
use protocols::memcached::Discovery;

fn ask(discovery: &Discovery, input: &mut BytesMut, nodes: u16) -> (String, Flow) {
    let live: Vec<String> = (1..=nodes).map(|node| format!("10.0.0.1:{node}")).collect();
    let mut output = Vec::new();
    let flow = discovery.reply(input, &live, &mut output);
    (String::from_utf8(output).unwrap().replace("10.0.0.1:", ""), flow)
}

#[test]
fn each_reply_names_up_to_three_nodes_and_begins_with_the_next_one() {
    let discovery = Discovery::default();
    let servers = |nodes| ask(&discovery, &mut "get-servers\r\n".into(), nodes).0;
    for expected in ["1 2 3", "2 3 4", "3 4 1", "4 1 2", "1 2 3"] {
        assert_eq!(servers(4), format!("{expected} end ").replace(' ', "\r\n"));
    }
    assert_eq!(servers(2), "2\r\n1\r\nend\r\n");
    assert_eq!(servers(0), "end\r\n");
}

#[test]
fn discovery_answers_one_complete_line_at_a_time() {
    let (discovery, mut input) = (Discovery::default(), BytesMut::from("get a\r\nget-ser"));
    assert_eq!(ask(&discovery, &mut input, 1), ("ERROR\r\n".into(), Flow::Continue));
    assert_eq!(ask(&discovery, &mut input, 1), (String::new(), Flow::NeedInput));
    input.extend_from_slice(b"vers\n");
    assert_eq!(ask(&discovery, &mut input, 1), ("1\r\nend\r\n".into(), Flow::NeedInput));
    for last in ["quit\r\n", &"x".repeat(64)] {
        assert_eq!(ask(&discovery, &mut last.into(), 1), (String::new(), Flow::Close));
    }
}
