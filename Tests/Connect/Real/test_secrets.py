"""The key with which gatewayd encrypts the secrets of connectors."""

import base64
import os
import re
import signal

from lab import BIN, PASSWORD, Broker, Gateway, Lab, Postgres, Process, until

TOPIC = "_apus-connect-secrets"
CONFIG = "/connectors/shop/config"


def new_key():
    return base64.b64encode(os.urandom(32)).decode()


class Secrets(Lab):
    def start(self, *keys):
        named = [f"connect.encryption.key.file={self.file(os.linesep.join(keys) + os.linesep)}"] if keys else []
        return Gateway(self, self.broker, *named)

    def stored(self, count):
        """The first records of the secrets' topic."""
        return [record.value() for record in self.secrets.at_least(count)]

    def test_secrets_are_encrypted_and_outlast_a_missing_a_changed_and_a_lost_key(self):
        database, self.broker = Postgres(self), Broker(self)
        database.sql("CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1)")
        self.secrets, orders = self.broker.reader(TOPIC), self.broker.reader("shop.public.orders")
        old, new, last = new_key(), new_key(), new_key()
        settings = database.capture()

        without = self.start()
        self.assertEqual(without.call("PUT", CONFIG, settings)[0], 201)
        without.says("the secrets of the connector shop lie unencrypted")
        self.assertIn("apus_connect_unencrypted 1", without.call("GET", "/metrics")[1])
        self.assertIn(PASSWORD.encode(), self.stored(1)[0])
        orders.at_least(1, without)
        without.call("PUT", "/connectors/shop/pause")

        first = self.start(old)
        first.says("encrypted 1 record")
        [key_id] = re.findall(r"are encrypted with the key (\w+)", first.output)
        first.stop(signal.SIGTERM)
        without.call("PUT", "/connectors/shop/resume")
        trace = until(lambda: without.call("GET", "/connectors/shop/status")[1]["connector"].get("trace"), without.tail)
        self.assertIn(f"encrypted with the key {key_id}, and this gateway has none", trace)
        for status, body in [(400, settings | {"database.password": "******"}), (500, settings)]:
            found, refusal = without.call("PUT", CONFIG, body)
            self.assertTrue(found == status and key_id in refusal["message"], refusal)
        without.stop(signal.SIGTERM)

        both = self.start(new, old)
        both.says("encrypted 1 record")
        both.stop(signal.SIGTERM)
        changed = self.start(new)
        database.sql("INSERT INTO orders VALUES (2)")
        until(lambda: any(b'"id":2' in each.key() for each in orders.poll()), changed.tail)
        changed.stop(signal.SIGTERM)

        lost = self.start(last)
        lost.says("If the key is lost")
        self.assertEqual(len(self.stored(3)), 3)
        self.assertEqual(lost.call("PUT", CONFIG, settings)[0], 200)
        database.sql("INSERT INTO orders VALUES (3)")
        until(lambda: any(b'"id":3' in each.key() for each in orders.poll()), lost.tail)
        *encrypted, deleted = self.stored(5)[1:]
        self.assertEqual(([value.split(b":")[0] for value in encrypted], deleted), ([b"aes-256-gcm"] * 3, None))
        self.assertNotIn(PASSWORD.encode(), b"".join(base64.b64decode(value.split(b":")[2]) for value in encrypted))
        logs = "".join(each.output for each in (without, first, both, changed, lost))
        self.assertEqual([secret for secret in (PASSWORD, old, new, last) if secret in logs], [])

    def test_a_key_that_cannot_be_used_stops_the_start_and_is_not_shown(self):
        for line, words in [
            (f"connect.encryption.key={PASSWORD}", "32 bytes in Base64"),
            (f"connect.encryption.key.file={self.file('')}", "32 bytes in Base64"),
            (f"connect.encryption.key.file={self.folder() / PASSWORD}", "cannot be read"),
            (f"connect.encryption.keys={PASSWORD}", "did you mean connect.encryption.key"),
        ]:
            refused = Process(self, [BIN / "gatewayd", self.file(f"connect.listeners=http://127.0.0.1:0\n{line}")])
            self.assertEqual(refused.wait(), 1)
            self.assertIn(words, refused.output)
            self.assertNotIn(PASSWORD, refused.output)
        # The packaged settings name the file whether or not there are connectors.
        Gateway(self, Broker(self), "connect.listeners=", f"connect.encryption.key.file={self.folder() / 'none'}")
