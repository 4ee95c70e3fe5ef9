"""Runs the Paho client against the broker on MQTT_PORT. Arguments: the protocol level (4 or 5), then steps."""

import os
import queue
import socket
import sys

import paho.mqtt.client as paho
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from paho.mqtt.subscribeoptions import SubscribeOptions

LEVEL = int(sys.argv[1])
TIMEOUT = 30


def properties(packet, **values):
    result = Properties(packet)
    for name, value in values.items():
        setattr(result, name, value)
    return result


def same(got, want):
    assert got == want, f"got {got!r}, want {want!r}"


class Client:
    """A Paho client whose calls wait for the broker's response."""

    def __init__(self, name, clean=True, persistent=False, will=None, inbox=None, manual_ack=False):
        self.inbox = inbox or queue.Queue()
        self.responses = queue.Queue()
        self.paho = client = paho.Client(
            paho.CallbackAPIVersion.VERSION2,
            name,
            clean_session=None if LEVEL == 5 else not persistent,
            protocol=paho.MQTTv5 if LEVEL == 5 else paho.MQTTv311,
            reconnect_on_failure=False,
            manual_ack=manual_ack,
        )
        client.on_connect = lambda _c, _u, flags, code, _p: self.responses.put((flags.session_present, code))
        client.on_subscribe = client.on_unsubscribe = lambda _c, _u, _m, codes, _p: self.responses.put(codes)
        client.on_message = lambda _c, _u, message: self.inbox.put(message)
        if will:
            client.will_set(*will)
        options = {}
        if LEVEL == 5:
            expiry = properties(PacketTypes.CONNECT, SessionExpiryInterval=3600 if persistent else 0)
            options = {"clean_start": clean, "properties": expiry}
        client.connect("127.0.0.1", int(os.environ["MQTT_PORT"]), **options)
        client.loop_start()
        self.session_present, code = self.responses.get(timeout=TIMEOUT)
        same(code.value, 0)

    def subscribe(self, topic, qos=0, **options):
        self.paho.subscribe(topic, qos, **options)
        return self.responses.get(timeout=TIMEOUT)[0].value

    def unsubscribe(self, topic):
        self.paho.unsubscribe(topic)
        self.responses.get(timeout=TIMEOUT)

    def publish(self, topic, payload, qos=1, retain=False, **values):
        sent = self.paho.publish(
            topic, payload, qos, retain, properties(PacketTypes.PUBLISH, **values) if values else None
        )
        sent.wait_for_publish(TIMEOUT)
        assert sent.is_published(), f"no acknowledgement for {topic}"

    def expect(self, topic, payload, qos, retain=False):
        message = self.inbox.get(timeout=TIMEOUT)
        same((message.topic, message.payload.decode(), message.qos, message.retain), (topic, payload, qos, retain))
        return message

    def disconnect(self):
        self.paho.disconnect()
        self.paho.loop_stop()

    def drop(self):
        """Ends the connection without DISCONNECT."""
        self.paho.socket().shutdown(socket.SHUT_RDWR)
        self.paho.loop_stop()


def qos():
    client = Client("qos")
    for granted in range(3):
        topic = f"qos/{granted}"
        same(client.subscribe(topic, granted), granted)
        for published in range(3):
            client.publish(topic, f"at {published}", published)
            client.expect(topic, f"at {published}", min(granted, published))


def retained():
    publisher, late, later = Client("retainer"), Client("late"), Client("later")
    publisher.publish("kept/a", "old", 2, retain=True)
    publisher.publish("kept/a", "new", 2, retain=True)
    late.subscribe("kept/+", 1)
    late.expect("kept/a", "new", 1, retain=True)
    publisher.publish("kept/a", "", retain=True)
    late.expect("kept/a", "", 1)
    later.subscribe("kept/+", 1)
    publisher.publish("kept/b", "live")
    later.expect("kept/b", "live", 1)


def will():
    watcher = Client("watcher")
    watcher.subscribe("will/+", 2)
    Client("orderly", will=("will/orderly", "gone", 2)).disconnect()
    Client("lost", will=("will/lost", "gone", 2)).drop()
    watcher.expect("will/lost", "gone", 2)


def session():
    device = Client("device", persistent=True)
    same(device.session_present, False)
    device.subscribe("queued/+", 2)
    device.disconnect()
    publisher = Client("queuer")
    publisher.publish("queued/a", "first", 1)
    publisher.publish("queued/b", "second", 2)
    device = Client("device", clean=False, persistent=True)
    same(device.session_present, True)
    device.expect("queued/a", "first", 1)
    device.expect("queued/b", "second", 2)
    device.disconnect()
    same(Client("device").session_present, False)


def redelivery():
    device = Client("forgetful", persistent=True, manual_ack=True)
    device.subscribe("again", 1)
    Client("repeater").publish("again", "unacknowledged")
    same(device.expect("again", "unacknowledged", 1).dup, False)
    device.drop()
    same(Client("forgetful", clean=False, persistent=True).expect("again", "unacknowledged", 1).dup, True)


def unsubscribe():
    client = Client("unsubscriber")
    client.subscribe("left/#", 1)
    client.subscribe("stayed", 1)
    client.unsubscribe("left/#")
    for level in range(2):
        client.publish("left", "unwanted", level)
        client.publish("left/below", "unwanted", level)
        client.publish("stayed", "wanted", level)
        client.expect("stayed", "wanted", level)


def denied():
    same(Client("denied").subscribe("test/nosubscribe", 2), 0x87 if LEVEL == 5 else 0x80)


def shared():
    inbox = queue.Queue()
    members = [Client(f"member{i}", inbox=inbox) for i in range(2)]
    publisher = Client("dispatcher")
    for level in range(3):
        topic = f"jobs/{level}"
        for member in members:
            same(member.subscribe(f"$share/workers/{topic}", level), level)
        # A second copy of a job would take the place of the next job.
        for job in range(10):
            publisher.publish(topic, f"job {job}", level)
            members[0].expect(topic, f"job {job}", level)


def user_properties():
    client = Client("annotator")
    client.subscribe("annotated", 2)
    pairs = [("unit", "°C"), ("a key", " padded "), ("unit", "K"), ("Nats-Rollup", "all")]
    for level in range(3):
        client.publish("annotated", "21", level, UserProperty=pairs, ContentType="text/plain")
        got = client.expect("annotated", "21", level).properties
        same((got.UserProperty, got.ContentType), (pairs, "text/plain"))


def subscription_options():
    client, other = Client("selective"), Client("other")
    identifier = properties(PacketTypes.SUBSCRIBE, SubscriptionIdentifier=7)
    options = SubscribeOptions(1, noLocal=True, retainAsPublished=True)
    client.subscribe("options", options=options, properties=identifier)
    client.publish("options", "own")
    other.publish("options", "foreign", retain=True)
    same(client.expect("options", "foreign", 1, retain=True).properties.SubscriptionIdentifier, [7])


def request():
    """The test's NATS service responds with the payload in upper case, followed by the header Unit."""
    client = Client("requester")
    client.subscribe("responses/requester")
    for level in range(3):
        token = bytes([0, 255, level])
        client.publish(
            "service/upper",
            "warm",
            level,
            ResponseTopic="responses/requester",
            CorrelationData=token,
            UserProperty=("Unit", "K"),
        )
        got = client.expect("responses/requester", "WARM K", 0).properties
        same((got.CorrelationData, got.UserProperty), (token, [("Served-By", "nats")]))


for step in sys.argv[2:]:
    globals()[step]()
    print("ok", step, flush=True)
