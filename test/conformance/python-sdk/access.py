"""Sends once and receives once, without retries, and reports each result or error."""

from rocketmq import FilterExpression, Producer, SimpleConsumer

from sdk import configuration, message, options


def send():
    producer = Producer(configuration(), (options.topic,), tls_enable=options.tls)
    producer.startup()
    producer.send(message(0, "sent"))


def receive():
    consumer = SimpleConsumer(configuration(), options.group, {options.topic: FilterExpression()}, await_duration=1,
                              tls_enable=options.tls)
    consumer.startup()
    while not consumer.receive(1, 15):
        pass


def outcome(action):
    try:
        action()
        return "ok"
    except Exception as error:
        texts = []
        while error is not None:
            texts.append(str(error))
            error = error.__cause__ or error.__context__
        return "; ".join(texts)


def access():
    return {"send": outcome(send), "receive": outcome(receive)}
