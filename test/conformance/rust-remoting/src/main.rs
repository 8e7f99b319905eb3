//! One scenario with `rocketmq-client-rust`, a third-party remoting client.
//!
//! Usage: `rust-remoting SCENARIO NAMESERVER`. The topic and the groups have the scenario's name.
//! The last line of output has the deliveries, in their order, as JSON.
#![recursion_limit = "512"]

use std::any::Any;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::Arc;

use rocketmq_client_rust::{
    ClientResult, ClientRuntime, ClientRuntimeConfig, ConsumeConcurrentlyContext,
    ConsumeConcurrentlyStatus, ConsumeOrderlyContext, ConsumeOrderlyStatus,
    DefaultLitePullConsumer, DefaultMQProducer, DefaultMQPushConsumer, LocalTransactionState,
    MQPushConsumer, MessageListenerConcurrently, MessageListenerOrderly, SendStatus,
    TelemetryHandle, TransactionListener, TransactionMQProducer,
};
use rocketmq_model::common::consumer::consume_from_where::ConsumeFromWhere;
use rocketmq_model::common::message::message_ext::MessageExt;
use rocketmq_model::common::message::message_single::Message;
use rocketmq_model::common::message::MessageTrait;
use rocketmq_runtime::{RuntimeConfig, RuntimeOwner};
use serde_json::{json, Value};
use tokio::sync::mpsc::{unbounded_channel, UnboundedSender};

struct Scenario {
    runtime: Arc<ClientRuntime>,
    name: String,
    nameserver: String,
}

fn body_of(message: &dyn MessageTrait) -> String {
    String::from_utf8(message.get_body().expect("a body").to_vec()).expect("a text")
}

fn delivery_of(message: &MessageExt) -> Value {
    json!({ "body": body_of(message), "reconsumeTimes": message.reconsume_times() })
}

/// Reports each delivery. The first delivery of the body `fails` is not consumed.
struct Listener(UnboundedSender<Value>);

static HAS_FAILED: AtomicBool = AtomicBool::new(false);

impl Listener {
    fn consumes(&self, messages: &[&MessageExt]) -> bool {
        for message in messages {
            self.0.send(delivery_of(message)).ok();
        }
        messages.iter().all(|message| body_of(*message) != "fails")
            || HAS_FAILED.swap(true, Ordering::SeqCst)
    }
}

impl MessageListenerConcurrently for Listener {
    fn consume_message(
        &self,
        messages: &[&MessageExt],
        _context: &ConsumeConcurrentlyContext,
    ) -> ClientResult<ConsumeConcurrentlyStatus> {
        Ok(match self.consumes(messages) {
            true => ConsumeConcurrentlyStatus::ConsumeSuccess,
            false => ConsumeConcurrentlyStatus::ReconsumeLater,
        })
    }
}

impl MessageListenerOrderly for Listener {
    fn consume_message(
        &self,
        messages: &[&MessageExt],
        _context: &mut ConsumeOrderlyContext,
    ) -> ClientResult<ConsumeOrderlyStatus> {
        Ok(match self.consumes(messages) {
            true => ConsumeOrderlyStatus::Success,
            false => ConsumeOrderlyStatus::SuspendCurrentQueueAMoment,
        })
    }
}

/// Decides as the body says. Other transactions are committed when the broker checks them.
struct Decider;

impl TransactionListener for Decider {
    fn execute_local_transaction(
        &self,
        message: &dyn MessageTrait,
        _argument: Option<&(dyn Any + Send + Sync)>,
    ) -> LocalTransactionState {
        match body_of(message).as_str() {
            "commit" => LocalTransactionState::CommitMessage,
            "rollback" => LocalTransactionState::RollbackMessage,
            _ => LocalTransactionState::Unknown,
        }
    }

    fn check_local_transaction(&self, message: &MessageExt) -> LocalTransactionState {
        match body_of(message).as_str() {
            "check" => LocalTransactionState::CommitMessage,
            // A decision that the broker has missed must not be repaired here.
            _ => LocalTransactionState::Unknown,
        }
    }
}

impl Scenario {
    fn message(&self, body: &str) -> Message {
        Message::builder().topic(self.name.as_str()).body_slice(body.as_bytes()).build_unchecked()
    }

    /// Sends `first` and `fails` singly, and then `third` and `last` as a batch.
    async fn send(&self) -> ClientResult<()> {
        let mut producer = DefaultMQProducer::builder(self.runtime.clone())
            .producer_group(self.name.clone())
            .name_server_addr(self.nameserver.clone())
            .send_msg_timeout(30_000)
            .build();
        producer.start().await?;
        for body in ["first", "fails"] {
            let result = producer.send(self.message(body)).await?;
            assert!(result.expect("a result").send_status == SendStatus::SendOk);
        }
        let batch = vec![self.message("third"), self.message("last")];
        assert!(producer.send_batch(batch).await?.send_status == SendStatus::SendOk);
        Ok(())
    }

    async fn transactions(&self) -> ClientResult<Vec<Value>> {
        let mut producer = TransactionMQProducer::builder(self.runtime.clone())
            .producer_group(self.name.clone())
            .name_server_addr(self.nameserver.clone())
            .topics(vec![self.name.as_str()])
            .send_msg_timeout(30_000)
            .transaction_listener(Decider)
            .build();
        producer.start().await?;
        for body in ["rollback", "commit", "check"] {
            producer.send_message_in_transaction::<(), _>(self.message(body), None).await?;
        }
        let deliveries = self.push(2).await;
        producer.shutdown().await;
        deliveries
    }

    async fn push(&self, count: usize) -> ClientResult<Vec<Value>> {
        let mut consumer = DefaultMQPushConsumer::builder(self.runtime.clone())
            .consumer_group(self.name.clone())
            .name_server_addr(self.nameserver.clone())
            .consume_from_where(ConsumeFromWhere::ConsumeFromFirstOffset)
            .client_rebalance(self.name != "pop")
            .build();
        consumer.subscribe(self.name.as_str(), "*").await?;
        let (sender, mut receiver) = unbounded_channel();
        if self.name == "orderly" {
            consumer.register_message_listener_orderly(Listener(sender));
        } else {
            consumer.register_message_listener_concurrently(Listener(sender));
        }
        consumer.start().await?;
        let mut deliveries = Vec::new();
        while deliveries.len() < count {
            let delivery = receiver.recv().await.expect("a running consumer");
            eprintln!("{delivery}");
            deliveries.push(delivery);
        }
        consumer.shutdown().await;
        Ok(deliveries)
    }

    async fn lite_pull(&self, count: usize) -> ClientResult<Vec<Value>> {
        let consumer = DefaultLitePullConsumer::builder(self.runtime.clone())
            .consumer_group(self.name.clone())
            .name_server_addr(self.nameserver.clone())
            .consume_from_where(ConsumeFromWhere::ConsumeFromFirstOffset)
            .build()?;
        consumer.subscribe(&self.name).await?;
        consumer.start().await?;
        let mut deliveries = Vec::new();
        while deliveries.len() < count {
            deliveries.extend(consumer.poll().await.iter().map(delivery_of));
        }
        consumer.shutdown().await;
        Ok(deliveries)
    }

    async fn run(&self) -> ClientResult<Vec<Value>> {
        if self.name == "transactions" {
            return self.transactions().await;
        }
        self.send().await?;
        match self.name.as_str() {
            "lite-pull" => self.lite_pull(4).await,
            _ => self.push(5).await,
        }
    }
}

#[tokio::main]
async fn main() {
    let mut args = std::env::args().skip(1);
    let owner = RuntimeOwner::plan(RuntimeConfig::default())
        .expect("a valid configuration")
        .build()
        .expect("a runtime");
    let scenario = Scenario {
        runtime: ClientRuntime::try_new(
            owner.root_context().component("client"),
            ClientRuntimeConfig::default(),
            TelemetryHandle::noop(),
        )
        .expect("a client runtime"),
        name: args.next().expect("a scenario"),
        nameserver: args.next().expect("a NameServer"),
    };
    let deliveries = scenario.run().await.expect("the scenario to succeed");
    println!("{}", json!({ "deliveries": deliveries }));
    // The client's runtime cannot be dropped inside another one.
    std::process::exit(0);
}
