package import ApusConnectData

extension ConnectPlugin<any SourceTask> {
    package static var generators: [Self] { [] }
}

extension ConnectPlugin<any RecordConverter> {
    package static var registryConverters: [Self] { [] }
}
