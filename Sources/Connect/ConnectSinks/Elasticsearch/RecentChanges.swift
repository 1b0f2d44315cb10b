internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

/// The partition and the time of each document's last change. Offsets cannot order the changes of a key that has moved to
/// another partition, so the records' times do.
///
/// Bound: it has two generations of at most 4 MiB each, and forgets the older one when the newer one is full.
struct RecentChanges {
    private typealias Generation = [DocumentChange.Target: (
        topic: String, partition: Int, time: Int64
    )]

    private static let generationBytes = 4 << 20

    private var newer: Generation = [:]
    private var older: Generation = [:]
    private var bytes = 0

    /// Notes the change, unless another partition of its topic has given a later one. Returns whether it is to be written.
    mutating func admit(_ change: DocumentChange) -> Bool {
        let (place, time) = (change.origin.partition, change.origin.raw.timestamp)
        if let last = newer[change.target] ?? older[change.target],
            last.partition != place.partition,
            last.topic.exact == place.topic.exact, time >= 0, time < last.time
        {
            return false
        }
        if newer.updateValue((place.topic, place.partition, time), forKey: change.target) == nil {
            bytes += change.target.id.text.utf8.count + change.target.index.text.utf8.count + 128
        }
        if bytes >= Self.generationBytes {
            older = exchange(&newer, with: [:])
            bytes = 0
        }
        return true
    }
}
