extension SchemaType {
    /// The implementation of the language.
    var format: any SchemaFormat.Type {
        switch self {
        case .avro: AvroSchema.self
        case .protobuf: ProtobufSchema.self
        case .json: JSONSchema.self
        }
    }
}
