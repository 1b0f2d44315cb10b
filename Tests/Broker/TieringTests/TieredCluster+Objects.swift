import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Foundation
import Testing

@testable import ApusReplication

extension TieredCluster {
    /// The paths of the bucket's files with that ending, by version.
    func objects(_ ending: String) -> [String] {
        (FileManager.default.subpaths(atPath: bucket) ?? []).filter { $0.hasSuffix(ending) }
            .sorted().map { "\(bucket)/\($0)" }
    }

    func removeObjects(_ paths: some Sequence<String>) throws {
        for path in paths { try PosixFileSystem().remove(path) }
    }

    /// Writes the records to topic "t", and waits until they are archived.
    func archive(_ numbers: Range<Int>) async throws {
        try await write(numbers, to: "t")
        try await retry(until: "the records are archived") {
            try head(of: "t")?.end == Offset(Int64(numbers.upperBound))
        }
    }

    /// As `read`, from topic "t", once that succeeds.
    func readEventually(from start: Int64 = 0) async throws -> [Int] {
        var numbers: [Int] = []
        try await retry(until: "the records can be read") {
            numbers = try await readWithoutWaiting(from: start)
            return true
        }
        return numbers
    }

    private func readWithoutWaiting(from start: Int64) async throws -> [Int] {
        var next = start
        while next < (try await offset(at: -1, of: "t")) {
            let data = try await fetch([("t", 0, next)], wait: 20)[0]
            guard data.errorCode == 0 else { throw Failure(text: "\(data.errorCode) at \(next)") }
            var batches = RecordBatches(data.bytes)
            while let batch = try batches.next() { next = batch.header.nextOffset.rawValue }
        }
        return try await read("t", from: start)
    }
}
