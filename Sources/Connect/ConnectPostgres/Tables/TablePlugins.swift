package import ApusConnectData

extension ConnectPlugin<any SourceTask> {
    package static var postgresPolling: [Self] {
        [
            Self("io.confluent.connect.jdbc.JdbcSourceConnector") {
                PollingSource(PollingSettings($0))
            }
        ]
    }
}

extension ConnectPlugin<any SinkTask> {
    package static var postgresSinks: [Self] {
        [
            Self("io.confluent.connect.jdbc.JdbcSinkConnector") {
                TableSink(SinkSettings(confluent: $0))
            },
            Self("io.debezium.connector.jdbc.JdbcSinkConnector") {
                TableSink(SinkSettings(debezium: $0))
            },
        ]
    }
}
