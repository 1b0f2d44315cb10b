internal import CApusPlatform

/// IP addresses as text.
public enum NumericAddress {
    /// The shortest form of an address, as connections show it; nil for what is none.
    public static func canonical(_ text: String) -> String? {
        bytes(of: text).flatMap(self.text(of:))
    }

    /// Whether a numeric address belongs to this machine's loopback interface.
    public static func isLoopback(_ text: String) -> Bool {
        guard let address = canonical(text) else { return false }
        return address == "::1" || address.hasPrefix("127.") || address.hasPrefix("::ffff:127.")
    }

    /// The 4 or 16 bytes of an address; nil for what is none.
    public static func bytes(of text: String) -> [UInt8]? {
        if text.utf8.contains(0) { return nil }
        for count in [4, 16] {
            var address = [UInt8](repeating: 0, count: count)
            if unsafe apus_parse_ip(text, &address, count) { return address }
        }
        return nil
    }

    /// The shortest form of an address of 4 or 16 bytes; nil for another length.
    public static func text(of address: [UInt8]) -> String? {
        let text = String(filledUpTo: 64) { unsafe apus_format_ip(address, address.count, $0, $1) }
        return text.isEmpty ? nil : text
    }
}
