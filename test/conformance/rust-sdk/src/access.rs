//! Sends once and receives once, without retries, and reports each result or error.

use std::sync::Arc;

use rocketmq::conf::{ProducerOption, SimpleConsumerOption};
use rocketmq::{Producer, SimpleConsumer};
use serde_json::{json, Value};

use crate::sdk::{self, Draft, Failure, Reading};

pub async fn access() -> Value {
    let outcome = |result: Result<(), Failure>| result.map_or_else(|e| e.text, |_| "ok".into());
    json!({ "send": outcome(send().await), "receive": outcome(receive().await) })
}

async fn send() -> Result<(), Failure> {
    sdk::call(async {
        let mut options = ProducerOption::default();
        options.set_topics(vec![sdk::topic()]);
        let mut producer = Producer::new(options, sdk::client_option())?;
        producer.start().await?;
        producer.send(Draft::new(&sdk::topic(), 0, "sent")).await.map(|_| ())
    })
    .await
}

async fn receive() -> Result<(), Failure> {
    let consumer = sdk::call(async {
        let mut options = SimpleConsumerOption::default();
        options.set_consumer_group(sdk::option("group"));
        options.set_topics(vec![sdk::topic()]);
        let mut consumer = SimpleConsumer::new(options, sdk::client_option())?;
        consumer.start().await?;
        Ok(Arc::new(consumer))
    })
    .await?;
    while sdk::try_receive(&consumer, &Reading::all(&sdk::topic())).await?.is_empty() {}
    Ok(())
}
