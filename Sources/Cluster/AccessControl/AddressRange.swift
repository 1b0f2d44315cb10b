internal import ApusPrimitives

/// An IPv4 or IPv6 address as a number.
package struct IPAddress: Hashable, Sendable {
    package let bits: UInt128
    /// 32 or 128.
    package let width: Int

    /// Reads a numeric address. An IPv4 address that is mapped into IPv6 is an IPv4 address.
    init?(_ text: Substring) {
        guard let text = NumericAddress.canonical(String(text)) else { return nil }
        var (head, tail) = (UInt128(0), UInt128(0))
        var width = 0
        for group in text.split(separator: ":", omittingEmptySubsequences: false) {
            // The gap `::`. What came before it belongs at the top.
            if group.isEmpty { (head, tail) = (head | tail << (128 - width), 0) }
            let (radix, size) = group.utf8.contains(UInt8(ascii: ".")) ? (10, 8) : (16, 16)
            for digits in group.split(separator: ".") {
                guard let number = UInt16(digits, radix: radix) else { return nil }
                tail = tail << size | UInt128(number)
                width += size
            }
        }
        let all = head | tail
        let isVersion4 = !text.utf8.contains(UInt8(ascii: ":")) || all >> 32 == 0xffff
        self.bits = isVersion4 ? all & 0xffff_ffff : all
        self.width = isVersion4 ? 32 : 128
    }
}

/// Addresses in CIDR notation, such as `10.0.0.0/8` or `2001:db8::/32` (KIP-1276). A range of one
/// IP version holds no address of the other.
package struct AddressRange: Hashable, Sendable {
    private let base: IPAddress
    private let prefixLength: Int

    /// nil for another form, and for an IPv4 range in IPv6 notation.
    package init?(_ text: String) {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, let base = IPAddress(parts[0]),
            (base.width == 128) == text.utf8.contains(UInt8(ascii: ":")),
            let length = UInt8(parts[1]), "\(length)" == parts[1], length <= base.width
        else { return nil }
        self.base = base
        prefixLength = Int(length)
    }

    /// Also reads the spellings that only Kafka's controller accepts, so that no ACL loses its effect:
    /// decimal numbers with leading zeros, and an IPv6 address in brackets or with an interface.
    init?(stored text: String) {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, let length = UInt8(parts[1]) else { return nil }
        let address = parts[0].drop { $0 == "[" }.prefix { $0 != "%" && $0 != "]" }
        let numbers = address.split(separator: ".", omittingEmptySubsequences: false)
            .map { UInt8($0)?.description ?? String($0) }
        self.init("\(numbers.joined(separator: "."))/\(length)")
    }

    package func contains(_ address: IPAddress) -> Bool {
        address.width == base.width
            && (address.bits ^ base.bits) >> (base.width - prefixLength) == 0
    }
}

/// Where a request comes from.
package struct ClientHost: Sendable {
    package let text: String
    /// nil also where no rule has a range, which saves reading it.
    package let address: IPAddress?

    package init(_ text: String, for rules: AccessRules) {
        self.text = text
        // A link-local address ends in its interface, as in `fe80::1%eth0`.
        address = rules.hasRanges ? IPAddress(text.prefix { $0 != "%" }) : nil
    }
}
