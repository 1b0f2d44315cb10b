package import ApusPrimitives

/// What a share group has stored of a partition beyond its start offset: the records that are finished, kept or
/// waiting. Backups and standbys copy it, because one such record can hold the start offset back for days.
///
/// Its bytes are a `ShareUpdateValue` with only batches and spans. Whoever passes over it repeats records, and loses none.
package struct ShareProgress: Equatable, Sendable {
    package static let empty = ShareProgress(Bytes.empty)
    /// The bytes of all in one request, which a coordinator checks in one step.
    package static let requestLimit = 4 << 20

    /// A stored delivery count never falls. So it goes on from the next multiple of this when a record is sent again.
    package static let countsPerRound: Int16 = 100

    package let bytes: Bytes

    package init(_ bytes: Bytes) { self.bytes = bytes.isEmpty ? .empty : bytes.detached }

    package init(batches: [ShareUpdateValue.StateBatch], spans: [ShareUpdateValue.DueSpan]) {
        var value = ShareUpdateValue()
        (value.stateBatches, value.dueSpans) = (batches, spans)
        bytes = batches.isEmpty && spans.isEmpty ? .empty : value.encoded(version: 0)
    }

    package func decoded() throws(DecodeError) -> ShareUpdateValue {
        bytes.isEmpty ? ShareUpdateValue() : try ShareUpdateValue(bytes, version: 0)
    }

    /// Whether a kept record has been sent again, and is available.
    package var hasResentRecords: Bool {
        (try? decoded())?.stateBatches.contains {
            $0.deliveryState == 0 && $0.deliveryCount >= Self.countsPerRound && $0.notBefore != .max
        } == true
    }

    /// The offsets that `renumbered` asks for.
    package var boundaries: [Offset] {
        var offsets: [Offset] = []
        _ = renumbered {
            offsets.append($0)
            return $0
        }
        return offsets
    }

    /// The same for a log with other offsets. What is left without a record, or cannot be read, is dropped.
    ///
    /// - Parameter new: the new offset of the first record at or after an old one.
    package func renumbered(_ new: (Offset) -> Offset) -> ShareProgress {
        guard !bytes.isEmpty, let value = try? decoded() else { return .empty }
        func moved(_ first: Int64, _ last: Int64) -> (Int64, Int64)? {
            guard first >= 0, first <= last, last < .max else { return nil }
            let (start, end) = (new(Offset(first)), new(Offset(last + 1)))
            return start >= .zero && start < end ? (start.rawValue, end.rawValue - 1) : nil
        }
        return ShareProgress(
            batches: value.stateBatches.compactMap { batch in
                guard let offsets = moved(batch.firstOffset, batch.lastOffset) else { return nil }
                var batch = batch
                (batch.firstOffset, batch.lastOffset) = offsets
                return batch
            },
            spans: value.dueSpans.compactMap { span in
                guard let offsets = moved(span.firstOffset, span.lastOffset) else { return nil }
                var span = span
                (span.firstOffset, span.lastOffset) = offsets
                span.count = min(span.count, span.lastOffset - span.firstOffset + 1)
                return span
            })
    }
}
