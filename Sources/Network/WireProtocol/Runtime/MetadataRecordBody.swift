/// The body of a record in the metadata log.
package protocol MetadataRecordBody: VersionedMessage {
    static var recordType: Int16 { get }
}
