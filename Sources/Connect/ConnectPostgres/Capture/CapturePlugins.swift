package import ApusConnectData

extension ConnectPlugin<any SourceTask> {
    package static var postgresCapture: [Self] { [] }
}
