//! Tests of searches in real files.

use super::*;
use crate::log_archive::testing::{TestNode, line};
use proto::{
    model::{TaskId, access_log::DROPPED},
    wire::{LogOptions, RequestFilter},
};

struct Client {
    search: Search,
    batches: mpsc::Receiver<LogBatch>,
}

impl Client {
    fn new(node: &TestNode, request: SearchLogsRequest, stack: Option<&str>) -> Self {
        let (sender, batches) = mpsc::channel(100);
        let query = Query::new(request, stack.map(|stack| vec![stack.to_owned()])).unwrap();
        Self { search: Search::new(node.archive.clone(), query, Output::new(sender)), batches }
    }

    fn stored(&mut self) -> String {
        self.search.send_stored().unwrap();
        self.received()
    }

    fn followed(&mut self) -> String {
        self.search.send_new().unwrap();
        self.received()
    }

    /// Returns the lines, with `!` for a warning, separated by spaces.
    fn received(&mut self) -> String {
        let mut texts: Vec<String> = Vec::new();
        while let Ok(batch) = self.batches.try_recv() {
            texts.extend((!batch.warning.is_empty()).then(|| "!".to_owned()));
            texts
                .extend(batch.lines.iter().map(|it| String::from_utf8_lossy(&it.data).trim_end().to_owned()));
        }
        texts.join(" ")
    }
}

fn web() -> SearchLogsRequest {
    SearchLogsRequest { service: "web".into(), ..Default::default() }
}

/// Searches a removed task, and a running one with a compressed, a spooled and a live file.
fn found(edit: fn(&mut SearchLogsRequest, &mut LogOptions)) -> String {
    let node = TestNode::create();
    let (removed, running) = (node.start(1, "shop"), node.start(2, "shop"));
    node.write(removed, 1, &[(1, "a1"), (3, "b3"), (6, "a6")]);
    node.write(running, 1, &[(2, "a2"), (4, "a4")]);
    node.write(running, 2, &[(5, "b5")]);
    node.write(running, 3, &[(7, "b7")]);
    node.archive.reap(removed);
    node.rotate_out(running, 1);
    node.compress();
    node.rotate_out(running, 2);
    let (mut request, mut options) = (web(), LogOptions { stdout: true, ..Default::default() });
    edit(&mut request, &mut options);
    Client::new(&node, SearchLogsRequest { options: Some(options), ..request }, None).stored()
}

#[test]
fn archived_and_live_lines_are_merged_by_time() {
    assert_eq!(found(|_, _| ()), "a1 a2 b3 a4 b5 a6 b7");
    assert_eq!(found(|_, options| (options.since, options.until) = (Some(3), Some(5))), "b3 a4 b5");
    assert_eq!(found(|_, options| (options.stdout, options.stderr) = (false, true)), "");
}

#[test]
fn removed_tasks_have_their_own_start_time() {
    assert_eq!(found(|request, _| request.removed_since = Some(6)), "a2 a4 b5 a6 b7");
}

#[test]
fn dropped_requests_are_reported_once_and_only_by_the_proxy() {
    let node = TestNode::create();
    let (proxy, forged) = (node.start(1, ""), format!(r#"{{"v":1,"user_agent":"{DROPPED}"}}"#));
    let requests = Some(RequestFilter::default());
    let request = SearchLogsRequest { requests, grep: "cart".into(), ..Default::default() };
    let mut client = Client::new(&node, request, None);
    for (text, expected) in [(forged.as_str(), ""), (DROPPED, "!"), (DROPPED, "")] {
        node.write(proxy, 1, &[(1, text)]);
        assert_eq!(client.followed(), expected);
    }
}

#[test]
fn a_pattern_matches_only_the_text() {
    assert_eq!(found(|request, _| request.grep = "stdout|b".into()), "b3 b5 b7");
    assert_eq!(found(|request, _| request.grep = "^a[12]$".into()), "a1 a2");
}

#[test]
fn tail_and_last_count_matching_lines() {
    assert_eq!(found(|request, options| (request.grep, options.tail) = ("a".into(), Some(1))), "a4 a6");
    assert_eq!(found(|request, _| (request.grep, request.last) = ("a".into(), Some(3))), "a2 a4 a6");
    assert_eq!(found(|_, options| options.tail = Some(0)), "");
    assert_eq!(found(|request, _| request.last = Some(0)), "");
}

#[test]
fn a_resumed_search_skips_what_each_task_has_sent() {
    let rest = found(|request, _| request.after_ns = [(TaskId::from_bits(2).to_string(), 5_000_000)].into());
    assert_eq!(rest, "a1 b3 a6 b7");
}

#[test]
fn following_sends_each_line_once_across_rotation_compression_and_removal() {
    let node = TestNode::create();
    let (task, torn) = (node.start(1, "shop"), line(1, "b"));
    node.write(task, 1, &[(1, "a")]);
    node.append(task, 1, &torn[..10]);
    let mut client = Client::new(&node, web(), None);
    assert_eq!(client.stored(), "a");

    node.append(task, 1, &torn[10..]);
    node.write(task, 2, &[(1, "c")]);
    node.rotate_out(task, 1);
    node.compress();
    assert_eq!(client.followed(), "b c");

    let later = node.start(2, "shop");
    node.write(task, 2, &[(3, "e")]);
    node.write(later, 1, &[(2, "d")]);
    node.archive.reap(later);
    let cursors = client.search.unread().unwrap();
    node.write(task, 2, &[(4, "f")]);
    node.archive.reap(task);
    node.compress();
    client.search.reader.merge(cursors).unwrap();
    assert_eq!([client.received(), client.followed(), client.followed()], ["d e", "f", ""]);

    client.batches.close();
    assert!(client.search.send_new().is_err());
}

#[test]
fn a_dropped_file_is_reported() {
    let node = TestNode::create();
    let task = node.start(1, "shop");
    node.write(task, 2, &[(1, "a")]);
    node.write(task, 4, &[(2, "b")]);
    assert_eq!(Client::new(&node, web(), None).stored(), "a ! b");
}

#[test]
fn a_limited_user_reads_only_the_logs_and_requests_of_its_stacks() {
    let node = TestNode::create();
    let (own, other) = (r#"{"v":1,"stack":"shop-1"}"#, r#"{"v":1,"stack":"blog"}"#);
    node.write(node.start(1, "shop-1"), 1, &[(1, "own")]);
    node.write(node.start(2, "blog"), 1, &[(2, own)]);
    node.write(node.start(3, ""), 1, &[(3, own), (4, other)]);
    let limited = |request| Client::new(&node, request, Some("shop-*")).stored();
    assert_eq!(limited(web()), "own");
    assert_eq!(limited(SearchLogsRequest { stack: "blog".into(), ..Default::default() }), "");
    assert_eq!(
        limited(SearchLogsRequest { requests: Some(RequestFilter::default()), ..Default::default() }),
        own
    );
}

#[test]
fn golden_and_spooled_logs_are_found_after_a_restart() {
    let mut node = TestNode::create();
    let task = node.start(2, "shop");
    node.write(task, 1, &[(1500, "spooled")]);
    node.archive.reap(task);
    node.add_golden();
    node.restart();
    assert_eq!(Client::new(&node, web(), Some("shop")).stored(), "one spooled two");
}
