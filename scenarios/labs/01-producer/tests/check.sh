# What `trial` does not check by itself. With the argument `all`, the shop must have accepted every order.
values() { sed 's/.*"value"://' "$TRIAL_TOPICS_DIR/$1.jsonl"; }
fail() { echo "$1" && exit 1; }

accepted=$(($(values shop | wc -l)))
[ $accepted -gt 0 ] || fail "no order got status 200: the shop does not listen on PORT, does not respond, or refuses every order"
last=$(values shop | sed 's/.*number[^0-9]*//; s/[^0-9].*//' | sort -n | tail -n 1)
[ "$1" != all ] || [ $accepted -ge "$last" ] || fail "the shop accepted only $accepted of $last orders, although nothing had failed"
# A shop that refuses every order after its first error would lose none.
[ $accepted -ge 30 ] || fail "the shop accepted only $accepted orders, and then none; it must work again after a fault"

changed=$(values orders | grep -vE '^"\{\\"id\\":\\"shop-[0-9]+\\",\\"number\\":[0-9]+\}"\}$' | head -n 1 | tr -d '\\')
[ -z "$changed" ] || fail "the topic has the value ${changed%?}, which is not the unchanged body of an order"
