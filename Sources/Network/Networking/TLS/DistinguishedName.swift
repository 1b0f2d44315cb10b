/// Spells a certificate's subject as Java's `X500Principal.getName()` does (RFC 2253), so that
/// ACLs written for Kafka name the same users here.
enum DistinguishedName {
    /// Every other attribute, `emailAddress` too, is written as `<identifier>=#<hexadecimal>`.
    private static let keywords = [
        "2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET",
        "2.5.4.10": "O", "2.5.4.11": "OU", "0.9.2342.19200300.100.1.1": "UID",
        "0.9.2342.19200300.100.1.25": "DC",
    ]

    /// A name that is not DER is written in hexadecimal, so it cannot pass for another user's.
    static func text(of der: [UInt8]) -> String {
        do {
            let sets = try DERElement.all(in: der[...]).flatMap {
                try DERElement.all(in: $0.content)
            }
            return try sets.reversed()
                .map { try DERElement.all(in: $0.content).map(attribute).joined(separator: "+") }
                .joined(separator: ",")
        } catch {
            return hexadecimal(der[...])
        }
    }

    private static func attribute(_ pair: DERElement) throws -> String {
        let parts = try DERElement.all(in: pair.content)
        guard parts.count == 2 else { throw DERElement.Malformed() }
        let type = try identifier(parts[0].content)
        if let keyword = keywords[type], let value = string(parts[1]) {
            return "\(keyword)=\(escaped(value))"
        }
        return "\(keywords[type] ?? type)=\(hexadecimal(parts[1].encoded))"
    }

    /// Seven bits a byte. The first number holds two arcs.
    private static func identifier(_ bytes: ArraySlice<UInt8>) throws -> String {
        var arcs: [UInt128] = []
        var number: UInt128 = 0
        for byte in bytes {
            guard number.leadingZeroBitCount >= 7 else { throw DERElement.Malformed() }
            number = number << 7 | UInt128(byte & 0x7f)
            if byte >= 0x80 { continue }
            if arcs.isEmpty {
                arcs.append(min(number / 40, 2))
                number -= 40 * arcs[0]
            }
            arcs.append(number)
            number = 0
        }
        return arcs.map { String($0) }.joined(separator: ".")
    }

    private static func string(_ value: DERElement) -> String? {
        let bytes = value.content
        switch value.tag {
        case 12, 19, 22, 27:  // UTF8String, PrintableString, IA5String, GeneralString
            return String(validating: bytes, as: UTF8.self)
        case 20:  // T61String, read as Latin-1
            return String(validating: bytes.map { UInt16($0) }, as: UTF16.self)
        case 30 where bytes.count.isMultiple(of: 2):  // BMPString
            let units = stride(from: bytes.startIndex, to: bytes.endIndex, by: 2).map {
                (index: Int) -> UInt16 in UInt16(bytes[index]) << 8 | UInt16(bytes[index + 1])
            }
            return String(validating: units, as: UTF16.self)
        default: return nil
        }
    }

    private static func escaped(_ value: String) -> String {
        let scalars = Array(value.unicodeScalars)
        func isVisible(_ scalar: Unicode.Scalar) -> Bool { scalar != " " && scalar != "\r" }
        let first = scalars.firstIndex(where: isVisible) ?? scalars.count
        let last = scalars.lastIndex(where: isVisible) ?? 0
        var text = ""
        for (index, scalar) in scalars.enumerated() {
            if index < first || index > last || ",=+<>#;\"\\".unicodeScalars.contains(scalar) {
                text += "\\"
            }
            text += scalar == "\0" ? "\\00" : String(scalar)
        }
        return text
    }

    private static func hexadecimal(_ bytes: ArraySlice<UInt8>) -> String {
        bytes.reduce(into: "#") { $0 += ($1 < 16 ? "0" : "") + String($1, radix: 16) }
    }
}
