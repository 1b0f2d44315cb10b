/// What callers have seen of registers in which no value is written twice, and whether that is linearizable.
///
/// A write returns the value that it replaces, so the writes of a register form chains, and nothing has to be searched. A
/// chain begins at the initial value, or at a write whose outcome is unknown.
package struct RegisterHistory {
    package struct Operation: CustomStringConvertible {
        let register: String
        let begin: Int64
        /// nil if the outcome is unknown.
        var end: Int64?
        /// The value that it has returned, or that an unknown compare-and-set has expected. 0 is the initial value.
        var found: Int64?
        /// nil for a read, and for a compare-and-set that has found another value.
        var wrote: Int64?

        /// One line of a history's file.
        package var description: String {
            "\(register) \(begin) \(end.map { "\($0)" } ?? "?") \(found.map { "\($0)" } ?? "?") "
                + (wrote.map { "\($0)" } ?? "-")
        }
    }

    /// The operation of a chain that ends first, and the one that begins last.
    private struct Chain {
        var firstToEnd: Operation?
        var lastToBegin: Operation?

        /// Adds operations that may come in any order among themselves.
        mutating func append(_ group: [Operation]) throws(Violation) {
            for operation in group {
                guard let earlier = lastToBegin, operation.end ?? .max < earlier.begin else {
                    continue
                }
                throw Violation(
                    "[\(operation)] ends before [\(earlier)] begins, but comes after it")
            }
            for operation in group {
                if operation.end ?? .max < firstToEnd?.end ?? .max { firstToEnd = operation }
                if operation.begin > lastToBegin?.begin ?? .min { lastToBegin = operation }
            }
        }

        func mustPrecede(_ other: Chain) -> Bool {
            firstToEnd?.end ?? .max < other.lastToBegin?.begin ?? .min
        }
    }

    /// Those that are known to have failed are left out.
    var operations: [Operation] = []

    package var count: Int { operations.count }

    /// Throws the first thing that no order of the operations explains.
    package func check() throws(Violation) {
        for (_, own) in Dictionary(grouping: operations, by: \.register).sorted(by: {
            $0.key < $1.key
        }) {
            do throws(Violation) { try Self.check(own) } catch {
                throw error.during("the history is not linearizable")
            }
        }
    }

    private static func check(_ all: [Operation]) throws(Violation) {
        // An unknown write that nobody has seen may as well not have happened.
        let seen = Set(all.filter { $0.end != nil }.compactMap(\.found))
        let operations = all.filter { $0.end != nil || $0.wrote.map(seen.contains) == true }
        var reads: [Int64: [Operation]] = [:]
        var successors: [Int64: Operation] = [:]
        for operation in operations {
            guard let found = operation.found else { continue }
            if operation.wrote == nil {
                reads[found, default: []].append(operation)
            } else if let rival = successors.updateValue(operation, forKey: found) {
                throw Violation("[\(rival)] and [\(operation)] replace the same value")
            }
        }
        let initial = Operation(register: "start", begin: .min, end: .min, wrote: 0)
        var chains: [Chain] = []
        for head in [initial] + operations.filter({ $0.found == nil }) {
            var chain = Chain()
            var next: Operation? = head
            while let write = next, let value = write.wrote {
                try chain.append([write])
                try chain.append(reads.removeValue(forKey: value) ?? [])
                next = successors.removeValue(forKey: value)
            }
            for other in chains where other.mustPrecede(chain) && chain.mustPrecede(other) {
                let ends = [
                    other.firstToEnd, other.lastToBegin, chain.firstToEnd, chain.lastToBegin,
                ]
                throw Violation(
                    "the writes from [\(head)] on fit neither before nor after others: \(ends.compactMap(\.self))"
                )
            }
            chains.append(chain)
        }
        if let stray = (Array(successors.values) + reads.values.joined()).min(by: {
            $0.begin < $1.begin
        }) {
            throw Violation("[\(stray)] finds a value that no order of the writes leads to")
        }
    }
}

extension RegisterHistory {
    /// Reads lines of `REGISTER BEGIN END FOUND WROTE`, with `?` for what is unknown, and `-` for no write.
    package init(lines: some Sequence<some StringProtocol>) throws(Violation) {
        for line in lines {
            let words = line.split(separator: " ")
            guard words.count == 5, let begin = Int64(words[1]),
                words[2...].allSatisfy({ Int64($0) != nil || $0 == "?" || $0 == "-" }),
                words[2] == "?" || Int64(words[3]) != nil
            else { throw Violation("this line is not an operation: \(line.prefix(100))") }
            operations.append(
                Operation(
                    register: String(words[0]), begin: begin, end: Int64(words[2]),
                    found: Int64(words[3]), wrote: Int64(words[4])))
        }
    }
}
