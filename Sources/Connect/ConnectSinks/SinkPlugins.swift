package import ApusConnectData

extension ConnectPlugin<any SinkTask> {
    package static var httpSinks: [Self] { [] }
}
