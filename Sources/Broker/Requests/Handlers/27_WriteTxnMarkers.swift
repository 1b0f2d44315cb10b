internal import ApusWireProtocol

/// WriteTxnMarkers, versions 0 to 2: a coordinator ends transactions in partitions that this broker
/// leads. Answered when the markers are committed. Operators end a transaction so that hangs
/// (KIP-664).
///
/// From 2 on a marker says whether the next transaction has its epoch (KIP-890): one that comes late does
/// not end that.
struct WriteTxnMarkersHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2

    let writer: MarkerWriter

    static func isMetered(_: WriteTxnMarkersRequest, version _: Int16) -> Bool { false }

    func handle(_ request: WriteTxnMarkersRequest, _ call: Call<WriteTxnMarkersResponse>) {
        var request = request
        for index in request.markers.indices {
            request.markers[index].topics.removeRepeats(\.name, \.partitionIndexes)
        }
        writer.write(request) { call.answer($0) }
    }
}
