package import ApusWireProtocol

/// What one request says about the records of one share partition.
package struct Acknowledgements: Sendable {
    /// With Kafka's numbers.
    package enum Kind: Int8, CaseIterable, Sendable { case gap, accept, release, reject, renew }

    /// Ascending. Neighbours may share one offset, which Kafka refuses as a record's state.
    private(set) var spans: [ShareWindow.Span<Kind>] = []
    private let isRenewal: Bool
    /// The member stops fetching the partition with this request, so its releases cause no backoff.
    package var isParting = false

    /// - Parameter isRenewal: the request's `IsRenewAck`.
    package init(isRenewal: Bool = false) { self.isRenewal = isRenewal }

    /// Adds the request's next batch, which has one type for all its offsets or one for each.
    package mutating func add(first: Int64, last: Int64, types: [Int8]) throws(Refusal) {
        guard first >= 0, first <= last, first >= spans.last?.last ?? 0 else {
            throw Refusal(.invalidRequest, "the acknowledged offsets do not ascend")
        }
        guard types.count == 1 || Int64(types.count - 1) == last - first else {
            throw Refusal(
                .invalidRequest, "\(types.count) acknowledge types for offsets \(first) to \(last)")
        }
        for (index, type) in types.enumerated() {
            guard let kind = Kind(rawValue: type), kind != .renew || isRenewal else {
                throw Refusal(.invalidRequest, "acknowledge type \(type) is not valid here")
            }
            let offset = first + Int64(index)
            if index > 0, spans[spans.count - 1].change == kind {
                spans[spans.count - 1].last = offset
            } else {
                spans.append(
                    .init(first: offset, last: types.count == 1 ? last : offset, change: kind))
            }
        }
    }
}
