"""Clients of the SDK with default settings. test/soak/client-events/application.ts has the commands."""

import os
import sys
import time
from threading import Thread

from rocketmq import (ClientConfiguration, ConsumeResult, Credentials, FilterExpression, Message, MessageListener,
                      Producer, PushConsumer, SimpleConsumer, TransactionChecker, TransactionResolution)

clients = {}


def report(*words):
    os.write(1, (" ".join(map(str, words)).replace("\n", " ") + "\n").encode())


class User(Credentials):
    """Credentials whose password can change."""

    sk = os.environ["SECRET_KEY"]


class Committer(TransactionChecker):
    def check(self, view):
        return TransactionResolution.COMMIT


class Listener(MessageListener):
    def __init__(self, group):
        self.group = group

    def consume(self, view):
        report("received", self.group, view.body.decode())
        return ConsumeResult.SUCCESS


def configuration():
    return ClientConfiguration(os.environ["ENDPOINTS"], User(os.environ["ACCESS_KEY"]))


def password(new):
    User.sk = new


def producer(topic, _kind):
    clients[topic] = Producer(configuration(), (topic,), checker=Committer())
    clients[topic].startup()


def send(topic, kind, body, key):
    message = Message()
    message.topic = topic
    message.body = body.encode()
    if kind == "ordered":
        message.message_group = key
    if kind == "delayed":
        # This SDK counts in whole seconds.
        message.delivery_timestamp = round(time.time()) + 5
    if kind == "transactional":
        transaction = clients[topic].begin_transaction()
        clients[topic].send(message, transaction)
        transaction.commit()
    else:
        clients[topic].send(message)


def consumer(group, mode, *topics):
    subscription = {topic: FilterExpression() for topic in topics}
    if mode == "simple":
        clients[group] = SimpleConsumer(configuration(), group, subscription, await_duration=1)
    else:
        clients[group] = PushConsumer(configuration(), group, Listener(group), subscription)
    clients[group].startup()
    if mode == "simple":
        Thread(target=poll, args=(clients[group], Listener(group))).start()


def poll(client, listener):
    while True:
        try:
            views = client.receive(32, 10) or []
            for view in views:
                listener.consume(view)
            for view in views:
                client.ack(view)
        except Exception as error:
            report("error", listener.group, error)
            time.sleep(0.1)


def run(call, command, *rest):
    try:
        {"password": password, "producer": producer, "send": send, "consumer": consumer}[command](*rest)
        report("ok", call)
    except Exception as error:
        report("failed", call, error)


for line in sys.stdin:
    Thread(target=run, args=line.split()).start()
os._exit(0)
