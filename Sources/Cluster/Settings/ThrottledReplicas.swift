package import ApusPrimitives

/// Replicas whose copying is held to a rate, as a topic's setting lists them.
package enum ThrottledReplicas: Equatable, Sendable {
    package struct Replica: Comparable, Sendable {
        package let partition: Int32
        package let broker: Int32

        package static func < (left: Self, right: Self) -> Bool {
            (left.partition, left.broker) < (right.partition, right.broker)
        }
    }

    case all
    /// Ascending.
    case some([Replica])

    /// Reads `partition:broker` between commas, or `*` alone; nil where something else stands there.
    ///
    /// Byte by byte: a list may have thousands of elements, and the controller decides nothing else
    /// meanwhile.
    init?(_ text: String) {
        if ConfigurationText.trim(text) == "*" {
            self = .all
            return
        }
        var replicas: [Replica] = []
        var element = Element()
        for byte in text.utf8 {
            if byte == UInt8(ascii: ",") {
                guard let replica = element.replica else { return nil }
                replicas.append(replica)
                element = Element()
            } else if !element.take(byte) {
                return nil
            }
        }
        if replicas.isEmpty, element.isEmpty {
            self = .some([])
            return
        }
        guard let last = element.replica else { return nil }
        replicas.append(last)
        self = .some(replicas.sorted())
    }

    /// `partition:broker`, as far as it is read.
    private struct Element {
        private var partition: Int32?
        private var number: Int32?
        /// Only spaces may follow.
        private var isOver = false

        var isEmpty: Bool { partition == nil && number == nil }

        var replica: Replica? {
            guard let partition, let number else { return nil }
            return Replica(partition: partition, broker: number)
        }

        /// Returns false where the byte has no place there.
        mutating func take(_ byte: UInt8) -> Bool {
            switch byte {
            case 0x30...0x39 where !isOver:
                let (tens, isLarge) = (number ?? 0).multipliedReportingOverflow(by: 10)
                let (sum, isLarger) = tens.addingReportingOverflow(Int32(byte - 0x30))
                number = sum
                return !isLarge && !isLarger
            case UInt8(ascii: ":") where partition == nil && number != nil && !isOver:
                (partition, number) = (number, nil)
                return true
            case 0...0x20:
                isOver = !isEmpty
                return true
            default: return false
            }
        }
    }

    package func contains(_ partition: PartitionIndex, on broker: BrokerID) -> Bool {
        guard case .some(let replicas) = self else { return true }
        let wanted = Replica(partition: partition.rawValue, broker: broker.rawValue)
        var rest = replicas[...]
        while !rest.isEmpty {
            let middle = rest.startIndex + rest.count / 2
            if rest[middle] == wanted { return true }
            rest = rest[middle] < wanted ? rest[(middle + 1)...] : rest[..<middle]
        }
        return false
    }
}
