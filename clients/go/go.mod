module sordini

go 1.24
