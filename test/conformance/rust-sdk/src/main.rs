//! Programs for the official Rust SDK: conform SCENARIO --endpoints E --topic T --group G.
//!
//! Each prints its results as one JSON line, which the test checks. With --halt, it prints
//! {"mark":"middle"} halfway and waits for a line on standard input while the test kills the
//! leader. Version 5.0.0 of the SDK has a producer and a SimpleConsumer. It has no PushConsumer, no
//! recall, no change of the invisible duration and no namespaces, and counts in whole seconds.

mod access;
mod bodies;
mod filters;
mod refusals;
mod sdk;
mod sending;
mod simple;
mod transactions;

use serde_json::json;

#[tokio::main]
async fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let (scenario, options) = args.split_first().expect("a scenario");
    sdk::read_options(options);
    let mut facts = match scenario.as_str() {
        "normal" => sending::normal().await,
        "fifo" => sending::fifo().await,
        "delay" => sending::delay().await,
        "transaction" => transactions::transaction().await,
        "orphan" => transactions::orphan().await,
        "orphaned" => return transactions::orphaned().await,
        "simple" => simple::simple().await,
        "tags" => filters::tags().await,
        "sql" => filters::sql().await,
        "topics" => filters::topics().await,
        "refusals" => refusals::refusals().await,
        "access" => access::access().await,
        "bodies" => bodies::bodies().await,
        other => panic!("no scenario {other}"),
    };
    facts["wrong"] = json!(sdk::wrong());
    println!("{facts}");
    // The SDK's tasks would keep the process alive.
    std::process::exit(0);
}
