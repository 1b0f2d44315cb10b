package import ApusPrimitives
internal import ApusRecordFormat

/// The default partitioners of Java's client, librdkafka and Sarama.
package enum KeyHash: CaseIterable, Sendable {
    case murmur2, crc32, fnv1a

    /// For a key that is not empty.
    package func partition(of key: Bytes, among count: Int) -> Int {
        switch self {
        case .murmur2: return key.partition(among: count)
        case .crc32: return Int(key.crc32) % count
        case .fnv1a:
            var hash: UInt32 = 0x811c_9dc5
            for index in 0..<key.count { hash = (hash ^ UInt32(key[index])) &* 0x0100_0193 }
            return Int(Int32(bitPattern: hash).magnitude) % count
        }
    }
}
