module sordini

go 1.27
