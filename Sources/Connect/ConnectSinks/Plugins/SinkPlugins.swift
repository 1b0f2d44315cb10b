package import ApusConnectData

extension ConnectPlugin<any SinkTask> {
    package static var httpSinks: [Self] {
        [
            Self("io.confluent.connect.s3.S3SinkConnector") { S3Sink($0) },
            Self(
                "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
                "io.aiven.kafka.connect.opensearch.OpensearchSinkConnector",
                "io.aiven.kafka.connect.opensearch.OpenSearchSinkConnector"
            ) { ElasticsearchSink($0) },
        ]
    }
}
