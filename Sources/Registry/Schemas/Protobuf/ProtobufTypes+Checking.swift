internal import ApusPrimitives

extension ProtobufTypes {
    /// Checks a value without building it. What passes can be decoded. What throws is damaged, or can be
    /// judged only by decoding the whole message.
    ///
    /// - Parameter depth: that of the message that has the field.
    func check(_ value: WireField, of field: FieldLayout, depth: Int, _ budget: inout SchemaBudget)
        throws(SchemaError)
    {
        if value.kind != field.wireKind {
            var reader = ByteReader(value.bytes)
            var element = WireField(number: field.number, kind: field.wireKind)
            while reader.remaining > 0 {
                try budget.spend(WireField.steps)
                try element.readValue(from: &reader)
            }
        } else if field.isMessage {
            try check(value.bytes, as: message(of: field), depth: depth + 1, &budget)
        } else if field.scalar == .string, !value.bytes.isUTF8 {
            throw SchemaError(.invalidData, "a string is not UTF-8")
        }
    }

    private func check(
        _ data: Bytes, as message: MessageLayout, depth: Int, _ budget: inout SchemaBudget
    ) throws(SchemaError) {
        // An entry that lacks its value still has a message there, one level deeper.
        try budget.check(depth: depth + 1)
        if message.wellKnown == .any {
            throw SchemaError(.invalidData, "the type of an Any is known only to the decoder")
        }
        for value in try WireField.all(in: data, &budget) {
            guard let field = field(of: value, in: message) else { continue }
            try check(value, of: field, depth: depth, &budget)
        }
    }
}
