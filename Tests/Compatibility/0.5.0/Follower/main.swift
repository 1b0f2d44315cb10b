import LogCore

let store = try LogStore.open("shop-data")
let orders = try store.openTopic("orders")
try orders.append("created", key: "order-17", durability: .synced)

let billing = orders.follow(try store.cursor(named: "billing"))
for try await record in billing {  // waits for new records until you press Ctrl-C
    print(record.offset, record.key ?? "-", record.value ?? "-")
    try await billing.commit()  // the next run starts after this record
}
