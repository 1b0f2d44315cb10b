internal import ApusLogEngine
internal import ApusPrimitives

extension LogStore {
    /// The housekeeping of all key indexes. Failures are logged, and the next pass tries again.
    func maintainKeyIndexes() {
        let topics = (try? withState { Array($0.topics.values) }) ?? []
        for topic in topics.filter(\.settings.indexesKeys).sorted(by: { $0.name < $1.name }) {
            // A log that is not open has not changed since a clean stop.
            for partition in topic.present where topic.settings.indexesKeys && partition.log.isOpen
            {
                do throws(LogStoreError) {
                    try partition.keyIndex.maintain(partition.storeLog)
                } catch {
                    partition.warnOfKeyIndex(error)
                }
            }
        }
    }
}
