internal import ApusLogEngine
package import ApusPrimitives
internal import ApusRecordFormat

extension ProducerID {
    /// The producer of a store's transactions. A cluster counts its ids from 0, and never gets this far.
    package static let embeddedStore = ProducerID(0x4150_5553_0000_0001)
}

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
