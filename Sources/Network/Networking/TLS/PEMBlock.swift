/// One certificate or key of a PEM text.
///
/// OpenSSL needs the lines as RFC 7468 has them, and skips a block that is laid out differently.
/// Kafka takes any white space, so a block may be indented or on one line.
struct PEMBlock {
    /// Such as `CERTIFICATE` or `ENCRYPTED PRIVATE KEY`.
    let label: String
    /// The block as OpenSSL reads it.
    let text: String
    let isEncrypted: Bool

    var isCertificate: Bool { label.hasSuffix("CERTIFICATE") }
    var isPrivateKey: Bool { label.hasSuffix("PRIVATE KEY") }

    private typealias Text = ArraySlice<UInt8>
    private static let dash = UInt8(ascii: "-")
    private static let newline = UInt8(ascii: "\n")
    /// These headers say how a key in OpenSSL's traditional form is encrypted.
    private static let cipherHeaders = ["Proc-Type:", "DEK-Info:"]

    /// Skips the text between blocks, and blocks that are commented out with `#`.
    static func all(in text: String) throws(TLSUnavailable) -> [PEMBlock] {
        var (blocks, rest) = ([PEMBlock](), Array(text.utf8)[...])
        while let begin = find("-BEGIN", in: rest) {
            let line = rest[..<begin.lowerBound].reversed().prefix { $0 != newline }
            rest = rest[begin.upperBound...]
            if line.reversed().first(where: { $0 > 0x20 }) == UInt8(ascii: "#") { continue }
            let label = rest.prefix { $0 != dash }
            guard let end = find("-END", in: rest[label.endIndex...]) else {
                throw TLSUnavailable("PEM block \(blocks.count + 1) has no END line")
            }
            var body = rest[label.endIndex..<end.lowerBound].drop { $0 == dash }
            while body.last == dash { body.removeLast() }
            guard find("-BEGIN", in: body) == nil else {
                throw TLSUnavailable("PEM block \(blocks.count + 1) has no END line")
            }
            blocks.append(PEMBlock(label: words(label).joined(separator: " "), body: body))
            rest = rest[end.upperBound...]
        }
        return blocks
    }

    private init(label: String, body: Text) {
        var (headers, base64) = ("", [UInt8]())
        for line in body.split(separator: Self.newline) {
            var words = Self.words(line)[...]
            while let name = words.first, Self.cipherHeaders.contains(name) {
                headers += words.prefix(2).joined(separator: " ") + "\n"
                words = words.dropFirst(2)
            }
            let isOtherHeader = words.first?.hasSuffix(":") == true
            if !isOtherHeader { base64 += words.joined().utf8 }
        }
        let lines = stride(from: 0, to: base64.count, by: 64).map {
            String(decoding: base64[$0...].prefix(64), as: UTF8.self) + "\n"
        }
        self.label = label
        isEncrypted = label.hasPrefix("ENCRYPTED") || !headers.isEmpty
        text =
            "-----BEGIN \(label)-----\n" + (headers.isEmpty ? "" : headers + "\n") + lines.joined()
            + "-----END \(label)-----\n"
    }

    private static func words(_ text: Text) -> [String] {
        text.split { $0 <= 0x20 }.map { String(decoding: $0, as: UTF8.self) }
    }

    private static func find(_ marker: String, in text: Text) -> Range<Int>? {
        text.indices.first { text[$0] == dash && text[$0...].starts(with: marker.utf8) }
            .map { $0..<$0 + marker.utf8.count }
    }
}
