package import ApusPrimitives

extension RequestMessage {
    /// The request as it goes over the wire, its length and header first; nil where it is longer than
    /// a length can say.
    package func frame(
        version: Int16, correlationID: Int32, clientID: String?
    ) -> [Payload]? {
        var writer = ByteWriter(limit: Int(Int32.max))
        writer.write(0 as Int32)
        RequestHeader(
            apiKey: Self.apiKey, apiVersion: version, correlationId: correlationID,
            clientId: clientID
        ).encode(into: &writer)
        encode(into: &writer, version: version)
        guard !writer.isOverfull, let length = Int32(exactly: writer.totalCount - 4) else {
            return nil
        }
        writer.patch(length, at: 0)
        return writer.finishPayloads()
    }
}
