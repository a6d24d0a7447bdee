# Prints a map, an object and an HTTP request, each with a secret, as Ruby does. A blank line ends each text.
require "net/http"

Payment = Struct.new(:card, :total)

class Order
  def initialize
    @card = "SECRET1 SECRET2"
    @total = "kept"
  end
end

request = Net::HTTP::Get.new("/", {"Authorization" => "Bearer SECRET1", "Accept" => "kept"})
[
  {"card" => "SECRET1", "total" => "kept"},
  {card: "SECRET1 \"SECRET2", total: "kept"},
  {card: :SECRET1, total: :kept},
  {card: {number: "SECRET1", cvc: ["SECRET2"]}, total: "kept"},
  {card: Payment.new("SECRET1", "SECRET2"), total: "kept"},
  Payment.new("SECRET1", "kept"),
  Order.new,
  request.to_hash,
  request.each_header.to_a,
  {"card" => "SECRET1", "total" => "kept"}.inspect,
].each { |value| print value.inspect, "\n\n" }
