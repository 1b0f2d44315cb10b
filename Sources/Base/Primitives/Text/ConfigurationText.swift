/// How the text of a value is read.
package enum ConfigurationText {
    /// Without the spaces and control characters at both ends, as Java's `String.trim`.
    package static func trim(_ text: String) -> String {
        if let first = text.utf8.first, let last = text.utf8.last, first > 0x20, last > 0x20 {
            return text
        }
        let scalars = text.unicodeScalars
        guard let first = scalars.firstIndex(where: { $0.value > 0x20 }),
            let last = scalars.lastIndex(where: { $0.value > 0x20 })
        else { return "" }
        return String(scalars[first...last])
    }

    package static func boolean(_ text: String) -> Bool? {
        switch trim(text).lowercased() {
        case "true": true
        case "false": false
        default: nil
        }
    }

    /// The elements between commas, trimmed; none for an empty text.
    package static func list(_ text: String, separator: Unicode.Scalar = ",") -> [String] {
        if trim(text).isEmpty { return [] }
        // By scalars, because a separator can form one character with its neighbour.
        return text.unicodeScalars.split(separator: separator, omittingEmptySubsequences: false)
            .map { trim(String($0)) }
    }

    /// An entry of a map, `key:value`, with both parts trimmed. The last colon counts, because the key may
    /// be an IPv6 address. nil if a part is missing.
    package static func pair(_ entry: String) -> (key: String, value: String)? {
        guard let colon = entry.lastIndex(of: ":") else { return nil }
        let (key, value) = (
            trim(String(entry[..<colon])), trim(String(entry[colon...].dropFirst()))
        )
        return key.isEmpty || value.isEmpty ? nil : (key, value)
    }

    /// A number as Java's `Double.toString` writes it: `0.5`, `1.0E7`.
    package static func decimal(_ number: Double) -> String {
        let size = abs(number)
        // There Swift writes the same.
        if size == 0 || (1e-3..<1e7).contains(size) { return "\(number)" }
        // The shortest digits, as d.ddd and a power of ten.
        let parts = "\(size)".split(separator: "e")
        let power = parts.count == 2 ? Int(parts[1]) ?? 0 : 0
        let point = parts[0].prefix { $0 != "." }.count
        let all = parts[0].filter { $0 != "." }
        let zeros = all.prefix { $0 == "0" }.count
        var digits = String(all.dropFirst(zeros))
        while digits.count > 2, digits.last == "0" { digits.removeLast() }
        if digits.count < 2 { digits += "0" }
        let sign = number < 0 ? "-" : ""
        return "\(sign)\(digits.prefix(1)).\(digits.dropFirst())E\(power + point - zeros - 1)"
    }

    /// The path of `file:/a/b` or `file:///a/b`; nil for another URL.
    package static func path(ofFileURL url: String) -> String? {
        ["file://", "file:"].first(where: url.hasPrefix).map { String(url.dropFirst($0.count)) }
    }

    /// The path of a directory without slashes at its end: one directory, one spelling.
    package static func directory(_ path: String) -> String {
        let end = path.lastIndex { $0 != "/" }
        return end.map { String(path[...$0]) } ?? String(path.prefix(1))
    }

    /// `value` times `factor`, held at the largest number. Negative values mean "no limit" in every
    /// unit and stay -1.
    package static func scale(_ value: Int64, by factor: Int64) -> Int64 {
        if factor == 1 { return value }
        if value < 0 { return -1 }
        let (product, overflow) = value.multipliedReportingOverflow(by: factor)
        return overflow ? Int64.max : product
    }
}
