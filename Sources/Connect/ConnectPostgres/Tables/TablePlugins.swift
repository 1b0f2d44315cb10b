package import ApusConnectData

extension ConnectPlugin<any SourceTask> {
    package static var postgresPolling: [Self] { [] }
}

extension ConnectPlugin<any SinkTask> {
    package static var postgresSinks: [Self] { [] }
}
