internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

extension RecordBatchBuilder.Producer {
    static let embeddedStore = Self(id: .embeddedStore, epoch: ProducerEpoch(0), baseSequence: -1)
}

extension RecordBatch {
    /// Whether this is the marker that commits a transaction of an embedded store.
    var commitsStoreTransaction: Bool {
        header.attributes.isControl && header.producerID == .embeddedStore
            && (try? TransactionMarker(in: self))?.result == .commit
    }
}
