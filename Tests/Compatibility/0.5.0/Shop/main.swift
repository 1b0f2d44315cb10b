import LogCore

let store = try LogStore.open("shop-data")
let orders = try store.openTopic("orders")  // created if missing

try orders.append("created", key: "order-17")
try orders.append([NewRecord("paid", key: "order-17"), NewRecord("created", key: "order-18")])

var reader = orders.reader()
while let record = try reader.next() {
    print(record.offset, record.key ?? "-", record.value ?? "-")
}
try store.close()

try await runOtherParts()
