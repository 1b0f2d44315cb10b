package import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat
package import ApusSettings

extension LogConfiguration {
    /// The part of a topic's settings that its logs act on.
    package init(_ topic: TopicConfiguration, broker: BrokerConfiguration) {
        self.init()
        segmentBytes = topic.segmentBytes
        segmentMilliseconds = topic.segmentMilliseconds
        segmentJitterMilliseconds = topic.segmentJitterMilliseconds
        segmentIndexBytes = topic.segmentIndexBytes
        indexIntervalBytes = topic.indexIntervalBytes
        retentionBytes = Int64(topic.retentionBytes)
        retentionMilliseconds = topic.retentionMilliseconds
        agesFromArrival = topic.agesFromArrival
        retentionStart = Timestamp(topic.retentionStartTimestamp)
        flushMessages = topic.flushMessages
        flushMilliseconds = topic.flushMilliseconds
        fileDeleteDelayMilliseconds = topic.fileDeleteDelayMilliseconds
        maxMessageBytes = topic.maxMessageBytes
        // Whatever a producer was let append can be opened again, also where its records were
        // renumbered: three bytes more for seven at most.
        let unpacked = min(
            topic.maxMessageBytes * ValidationSettings.expansionLimit, broker.maxRequestBytes)
        decompressionLimit = max(Self.defaultDecompressionLimit, unpacked / 2 * 3)
        timestampType = topic.timestampType == .logAppendTime ? .logAppendTime : .createTime
        producerExpirationMilliseconds = broker.producerIDExpirationMilliseconds
        minCleanableDirtyRatio = topic.minCleanableDirtyRatio
        minCompactionLagMilliseconds = topic.minCompactionLagMilliseconds
        maxCompactionLagMilliseconds = topic.maxCompactionLagMilliseconds
        deleteRetentionMilliseconds = topic.deleteRetentionMilliseconds
        cleanup = []
        if topic.deletes { cleanup.insert(.delete) }
        if topic.compacts { cleanup.insert(.compact) }
    }
}
