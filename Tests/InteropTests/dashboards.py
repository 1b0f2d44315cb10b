#!/usr/bin/env python3
"""A real Prometheus scrapes three nodes, and evaluates dashboards and alert rules.

Every query must bring a number: those of docs/operating/grafana-dashboard.json, of Kafka Exporter's dashboard,
and of Strimzi's for Kafka but for its panels about the JVM and Kubernetes. The rules of
docs/operating/alerts.yml must be quiet while the cluster is healthy, and notice when nodes are lost.
ApusSQLDown and ApusSQLQueryWaiting, of gateway-alerts.yml, are evaluated on made-up series.
"""

import argparse
import json
import re
import subprocess
import sys
import urllib.parse
import urllib.request
from contextlib import contextmanager
from pathlib import Path

from broker import Broker
from cases.metrics import LISTENS, METRICS
from clients import kcat, share
from clients.admin import confluent_admin, require_error, settle
from clients.apus import Apus
from cluster import free_ports
from confluent_kafka import KafkaError
from confluent_kafka.admin import NewTopic
from feeding import Feeding
from harness import Context, require, scratch_folder
from secure import STORES

# Gives the rule about certificates something to watch.
ENCRYPTED_CONSOLE = STORES | {"console.listener": "https://127.0.0.1:0"}
DOCS = Path(__file__).resolve().parents[2] / "docs" / "operating"
TOPIC = "orders"
#: What Grafana fills in.
VARIABLES = {"$job": "apus", "$topic": TOPIC, "$__rate_interval": "1m"}

# What the two dashboards ask for in 2026. Selectors are left out where a deployment adds the label
# (instance, namespace, cluster), and `instance` stands for Strimzi's name of the pod.
OF_TOPIC = '{topic=~"$topic"}'
KAFKA_EXPORTER = [
    f"sum by (topic) (rate(kafka_topic_partition_current_offset{OF_TOPIC}[1m]))",
    f"sum by (topic) (delta(kafka_topic_partition_current_offset{OF_TOPIC}[5m]) / 5)",
    f"sum by (topic) (kafka_topic_partitions{OF_TOPIC})",
    f"sum by (consumergroup, topic) (kafka_consumergroup_lag{OF_TOPIC})",
    f"sum by (consumergroup, topic) (delta(kafka_consumergroup_current_offset{OF_TOPIC}[5m]) / 5)",
]
TOPIC_COUNTERS = (
    "bytesin bytesout messagesin totalproducerequests failedproducerequests totalfetchrequests"
    " failedfetchrequests"
).split()
STRIMZI = [
    "count(kafka_server_replicamanager_leadercount)",
    "sum(kafka_server_replicamanager_partitioncount)",
    "sum(kafka_server_replicamanager_underreplicatedpartitions)",
    "sum(kafka_controller_kafkacontroller_activecontrollercount)",
    "sum(kafka_controller_kafkacontroller_offlinepartitionscount)",
    "sum(irate(kafka_controller_controllerstats_uncleanleaderelections_total[5m]))",
    "sum(kafka_cluster_partition_atminisr)",
    "sum(kafka_cluster_partition_underminisr)",
    *(
        f"sum(irate(kafka_server_brokertopicmetrics_{name}_total{OF_TOPIC}[5m]))"
        for name in TOPIC_COUNTERS
    ),
    "sum by (instance) (process_open_fds)",
    "sum by (instance) (kafka_network_socketserver_networkprocessoravgidle_percent * 100)",
    "sum by (instance) (kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent * 100)",
    "sum by (instance) (irate(kafka_server_kafkaserver_linux_disk_write_bytes[5m]))",
    "sum by (instance) (irate(kafka_server_kafkaserver_linux_disk_read_bytes[5m]))",
    "sum by (instance, listener) (kafka_server_socket_server_metrics_connection_count)",
    'kafka_log_log_size{topic=~"$topic",partition=~".+"}',
    # It fills the list of topics to choose from.
    f"kafka_cluster_partition_replicascount{OF_TOPIC}",
]


def own_queries() -> list:
    dashboard = json.loads((DOCS / "grafana-dashboard.json").read_text())
    choices = [one["query"] for one in dashboard["templating"]["list"] if one["type"] == "query"]
    return [target["expr"] for panel in dashboard["panels"] for target in panel["targets"]] + [
        re.sub(r"label_values\((.*), (\w+)\)", r"count by (\2) (\1)", one) for one in choices
    ]


class Prometheus:
    def __init__(self):
        self.address = f"127.0.0.1:{free_ports(1)[0]}"

    @contextmanager
    def scraping(self, cluster):
        pages = [LISTENS.search(node.log_text())[1] for node in cluster.nodes]
        targets = [page.removeprefix("http://") for page in pages]
        settings = {
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [str(DOCS / "alerts.yml")],
            "scrape_configs": [{"job_name": "apus", "static_configs": [{"targets": targets}]}],
        }
        (cluster.directory / "prometheus.yml").write_text(json.dumps(settings))
        command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=series"]
        command += [f"--web.listen-address={self.address}", "--log.level=error"]
        with subprocess.Popen(command, cwd=cluster.directory) as process:
            try:
                require("every node is scraped five times", True, self._has_history, seconds=60)
                yield
            finally:
                process.kill()

    def _has_history(self) -> bool:
        try:
            return self.has_data("count(sum_over_time(up[1m]) >= 5) == 3")
        except OSError:
            return False

    def _ask(self, path, **parameters):
        url = f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        with urllib.request.urlopen(url, timeout=20) as answer:
            return json.load(answer)["data"]

    def has_data(self, query) -> bool:
        """Whether it brings a number, with the labels that its outermost sum groups by."""
        for name, value in VARIABLES.items():
            query = query.replace(name, value)
        grouped = re.search(r"by \((.*?)\)", query)
        labels = set(grouped[1].split(", ")) - {"le"} if grouped else set()
        series = self._ask("query", query=query)["result"]
        return any(one["value"][1] != "NaN" and labels <= set(one["metric"]) for one in series)

    def watched_values(self) -> list:
        """Each rule's query without its limit. A rule about a missing metric would never fire."""
        [group] = self._ask("rules")["groups"]
        return [re.sub(r" (<|>|==) \S+$", "", rule["query"]) for rule in group["rules"]]

    def alerts(self) -> set:
        """Those whose condition holds now, however briefly."""
        names = {alert["labels"]["alertname"] for alert in self._ask("alerts")["alerts"]}
        # A forecast from a few seconds follows whatever else writes to this disk.
        return names - {"ApusDiskFillsUp"}


def count_empty_queries(prometheus) -> int:
    sources = {
        "our dashboard": own_queries(),
        "our alert rules": prometheus.watched_values(),
        "Kafka Exporter's dashboard": KAFKA_EXPORTER,
        "Strimzi's dashboard": STRIMZI,
    }
    count = 0
    for name, queries in sources.items():
        empty = [query for query in queries if not prometheus.has_data(query)]
        print(f"{name}: {len(queries) - len(empty)} of {len(queries)} queries have data")
        for query in empty:
            print(f"FAILED {query}")
        count += len(empty)
    return count


def lose_nodes(cluster, prometheus):
    require("alerts of a healthy cluster", set(), prometheus.alerts)
    expected = [
        {"ApusNodeDown", "ApusUnderReplicated", "ApusUnderMinISR", "ApusOfflinePartitions"}
        | {"ApusVoterMissing"},
        {"ApusNoActiveController"},
    ]
    for node, alerts in zip(cluster.nodes, expected):
        node.kill()
        require("alerts that are missing", set(), lambda: alerts - prometheus.alerts(), seconds=60)
        print(f"without {node.name}: {', '.join(sorted(alerts))}")
    cluster.all_at_once(cluster.nodes[: len(expected)], lambda node: node.start())


def check_sql_alerts():
    """Each fires once its fault has lasted, and ends with it. A slow start and a short wait are no alerts."""
    check_gateway_alert(
        "ApusSQLDown",
        'apus_sql_up{instance="%s"}',
        {"healthy": "1x8", "starting": "0x3 1x4", "faulty": "0x6 1 1"},
        {"3m": False, "4m": False, "5m": True, "8m": False},
    )
    check_gateway_alert(
        "ApusSQLQueryWaiting",
        'apus_sql_queries{state="waiting",instance="%s"}',
        {"healthy": "0x16", "deploying": "1x5 0x10", "faulty": "1x4 0 1x5 0x4"},
        {"9m": False, "10m": True, "15m": False},
    )


def check_gateway_alert(alert, series, values, fires):
    """`values` has a value a minute for each instance. `fires` says when the faulty one has the alert."""
    firing = f'count by (instance) (ALERTS{{alertname="{alert}",alertstate="firing"}})'
    faulty = [{"labels": '{instance="faulty"}', "value": 1}]
    test = {
        "interval": "1m",
        "input_series": [
            {"series": series % name, "values": numbers} for name, numbers in values.items()
        ],
        "promql_expr_test": [
            {"expr": firing, "eval_time": time, "exp_samples": faulty if is_firing else []}
            for time, is_firing in fires.items()
        ],
    }
    text = json.dumps({"rule_files": [str(DOCS / "gateway-alerts.yml")], "tests": [test]})
    subprocess.run(["promtool", "test", "rules", "/dev/stdin"], input=text, text=True, check=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--brokerd", required=True)
    parser.add_argument("--apus", required=True)
    options = parser.parse_args()
    brokerd = options.brokerd
    check_sql_alerts()
    with (
        scratch_folder(keep=False) as folder,
        Context(brokerd, None, folder, short=True).own_cluster(
            {**METRICS, **ENCRYPTED_CONSOLE, "remote.storage.url": f"file://{folder}/bucket"}
        ) as cluster,
        Broker(brokerd, folder / "source") as source,
    ):
        # For the rules of a standby.
        Apus(options.apus, cluster.bootstrap).run("standby", "start", "--source", source.address)
        admin, prometheus = confluent_admin(cluster.bootstrap), Prometheus()
        replicated = NewTopic(TOPIC, 3, 3, config={"min.insync.replicas": "3"})
        settle(admin.create_topics([replicated, NewTopic("unreplicated", 3, 1)]))
        # For the panel of errors.
        require_error([KafkaError.TOPIC_ALREADY_EXISTS], admin.create_topics([replicated]))
        feeding = Feeding(cluster.bootstrap, TOPIC, 3)
        feeding.start()
        try:
            reading = ["-X", "auto.offset.reset=earliest", "-c", "100", "-G", "billing", TOPIC]
            kcat.run(cluster.bootstrap, *reading)
            share.configure(cluster.bootstrap.split(",")[0], "workers", {})
            with share.share_consumer(cluster.bootstrap, "workers", TOPIC) as worker:
                require("a job for the share group", True, lambda: bool(worker.poll(0.1)))
            with prometheus.scraping(cluster):
                feeding.finish()
                empty = count_empty_queries(prometheus)
                lose_nodes(cluster, prometheus)
        finally:
            feeding.enough.set()
    return 1 if empty else 0


if __name__ == "__main__":
    sys.exit(main())
