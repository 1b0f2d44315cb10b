package import ApusConnectData

extension ConnectPlugin<any SourceTask> {
    package static var fileSources: [Self] { [] }
}

extension ConnectPlugin<any SinkTask> {
    package static var fileSinks: [Self] { [] }
}
