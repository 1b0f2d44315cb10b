internal import Glibc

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
        for (family, count) in [(AF_INET, 4), (AF_INET6, 16)] {
            var address = [UInt8](repeating: 0, count: count)
            if unsafe inet_pton(family, text, &address) == 1 { return address }
        }
        return nil
    }

    /// The shortest form of an address of 4 or 16 bytes; nil for another length.
    public static func text(of address: [UInt8]) -> String? {
        var shortest = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        guard address.count == 4 || address.count == 16,
            unsafe inet_ntop(
                address.count == 4 ? AF_INET : AF_INET6, address, &shortest,
                socklen_t(shortest.count)) != nil
        else { return nil }
        return String(
            decoding: shortest.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
