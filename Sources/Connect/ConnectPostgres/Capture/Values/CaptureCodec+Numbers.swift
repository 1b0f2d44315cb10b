internal import ApusConnectData
internal import ApusPrimitives

extension CaptureCodec {
    /// nil unless the type is a number.
    static func number(_ type: CapturedType, _ format: CaptureFormat, moneyDigits: Int) -> Self? {
        switch type.name {
        case "int2": return integer(.int16)
        case "int4": return integer(.int32)
        case "int8": return integer(.int64)
        case "oid": return integer(.int64, computedDefault: nil)
        case "float4":
            return Self(ConnectSchema(.float), zero: .float(0), computedDefault: "0") {
                .float(try CapturedText.real($0))
            }
        case "float8": return double
        case "numeric":
            return decimal(
                scale: type.numericLimits?.scale, precision: type.numericLimits?.precision, format)
        case "money":
            var codec = decimal(scale: format.moneyScale, precision: nil, format)
            codec.computedDefault = nil
            // The symbols and separators depend on the server's locale.
            codec.read = { [read = codec.read] text, loss in
                let bytes = text.array
                let sign = bytes.contains { "-(".utf8.contains($0) } ? "-" : ""
                let digits =
                    Array(sign.utf8) + bytes.filter { $0 &- 0x30 < 10 } + "e-\(moneyDigits)".utf8
                guard let number = BigDecimal(digits)?.rescaled(to: format.moneyScale) else {
                    throw ConnectError(
                        .record, "set money.fraction.digits to \(moneyDigits), as the server has")
                }
                return try read(Bytes(number.description), &loss)
            }
            return codec
        default: return nil
        }
    }

    private static func integer(_ kind: ConnectSchema.Kind, computedDefault: String? = "0") -> Self
    {
        Self(ConnectSchema(kind), zero: .integer(0), computedDefault: computedDefault) {
            .integer(try CapturedText.integer($0))
        }
    }

    private static var double: Self {
        Self(ConnectSchema(.double), zero: .double(0), computedDefault: "0") {
            .double(try CapturedText.real($0))
        }
    }

    private static func decimal(scale: Int?, precision: Int?, _ format: CaptureFormat) -> Self {
        let nonFinite = [
            "NaN": "NAN", "Infinity": "POSITIVE_INFINITY", "-Infinity": "NEGATIVE_INFINITY",
        ]
        /// nil for NaN and the infinities.
        func finite(_ text: Bytes) throws -> BigDecimal? {
            if let number = BigDecimal(text.array) {
                guard let scaled = number.rescaled(to: scale ?? number.scale) else {
                    throw CapturedText.malformed
                }
                return scaled
            }
            guard nonFinite[try CapturedText.string(text)] != nil else {
                throw CapturedText.malformed
            }
            return nil
        }
        let zero = Bytes([0])
        switch (format.decimals, scale) {
        case (.double, _): return double
        case (.string, _):
            let zero = (try? finite(Bytes("0")))?.description ?? "0"
            var codec = Self(.string, zero: .string(zero), computedDefault: "0") {
                .string(try finite($0)?.description ?? nonFinite[CapturedText.string($0)] ?? "")
            }
            codec.placeholder = .string(format.placeholder)
            return codec
        case (.precise, let scale?):
            let schema = ConnectSchema(.decimal, scale: scale).with { parts in
                if let precision {
                    parts.parameters.append(.init("connect.decimal.precision", "\(precision)"))
                }
            }
            return Self(schema, zero: .bytes(zero), computedDefault: "0") {
                try (shortUnscaled($0, scale: scale) ?? finite($0)?.unscaled).map(
                    ConnectValue.bytes) ?? .null
            }
        case (.precise, nil):
            let schema = named(.structure, "data.VariableScaleDecimal").with {
                $0.doc = "Variable scaled decimal"
                $0.fields = [
                    .init("scale", ConnectSchema(.int32)), .init("value", ConnectSchema(.bytes)),
                ]
            }
            return Self(schema, zero: .structure([.integer(0), .bytes(zero)])) { text in
                guard let number = try finite(text) else { return .null }
                // Zeros at the end of the fraction are dropped.
                var zeros = 0
                while zeros < number.scale, zeros < text.count, text[text.count - 1 - zeros] == 0x30
                { zeros += 1 }
                let short = number.rescaled(to: number.scale - zeros) ?? number
                return .structure([.integer(Int64(short.scale)), .bytes(short.unscaled)])
            }
        }
    }

    /// The usual case with one allocation. It is nil unless the number fits 64 bits and has exactly this scale.
    private static func shortUnscaled(_ text: Bytes, scale: Int) -> Bytes? {
        guard (1...18).contains(text.count), scale >= 0, scale < text.count else { return nil }
        let isNegative = text[0] == UInt8(ascii: "-")
        let point = scale == 0 ? -1 : text.count - 1 - scale
        guard scale == 0 || text[point] == UInt8(ascii: ".") else { return nil }
        var number: Int64 = 0
        for index in (isNegative ? 1 : 0)..<text.count where index != point {
            guard text[index] &- 0x30 < 10 else { return nil }
            number = number * 10 + Int64(text[index] - 0x30)
        }
        if isNegative { number = -number }
        let spareBits = (number < 0 ? ~number : number).leadingZeroBitCount - 1
        var writer = ByteWriter(capacity: 8)
        writer.write(number)
        return writer.finish().slice(spareBits / 8..<8)
    }
}
