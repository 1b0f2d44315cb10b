package import ApusConnectData

extension ConnectPlugin<any SourceTask> {
    package static var generators: [Self] {
        [Self("io.confluent.kafka.connect.datagen.DatagenConnector") { GeneratorSource($0) }]
    }
}

extension ConnectPlugin<any RecordConverter> {
    package static var registryConverters: [Self] {
        [Self("io.confluent.connect.avro.AvroConverter") { AvroConverter($0) }]
    }
}
