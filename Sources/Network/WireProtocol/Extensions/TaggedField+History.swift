package import ApusPrimitives

extension [TaggedField] {
    /// In the messages of the metadata quorum: when the sender's metadata log began. It is nil if the field is
    /// absent or malformed.
    package var metadataHistory: Timestamp? {
        get {
            guard let field = self[apus: 16] else { return nil }
            var reader = ByteReader(field)
            return (try? reader.readInt64()).map { Timestamp($0) }
        }
        set {
            self[apus: 16] = newValue.map { time in
                var writer = ByteWriter()
                writer.write(time.rawValue)
                return writer.finish()
            }
        }
    }
}
